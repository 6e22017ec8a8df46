#include "sim/lifecycle_program.hpp"

#include <sstream>

#include "state/format/checksum.hpp"

namespace ddl::sim {
namespace {

const char* name_of(auto value, std::initializer_list<const char*> names) {
    return names.begin()[static_cast<std::size_t>(value)];
}

std::vector<Program::Call> draw_calls(Program::Shape shape, Dice& dice) {
    using enum Program::Ending;
    using enum Program::Shape;
    const Program::Ending early = dice.one_of({kLastStep, kLastStep, kLastStep, kEarlyFinish, kCallback, kBreak});
    std::vector<Program::Call> calls(shape == kOneTraining ? 1 : dice.one_in(50) ? 12 : 2 + dice.below(3));
    for (std::size_t index = 0; index < calls.size(); ++index) {
        if (shape == kStages) {
            calls[index] = {.shapes = dice.below(4) / 3, .settings = dice.below(3), .data = dice.below(2)};
        } else if (shape == kFolds) {
            calls[index].data = index;
        }
        calls[index].ending = dice.one_in(3) ? kLastStep : early;
    }
    return calls;
}

}  // namespace

void Weights::train(const Task& task) {
    for (const std::uint64_t word : {std::uint64_t{task.index}, task.draw, ++step}) {
        digest = (digest ^ (digest >> 29U) ^ word) * 0x9E3779B97F4A7C15U + 1;
    }
}

Program Program::draw(Dice& dice) {
    using enum Folder;
    Program program{
        .shape = dice.one_of({Shape::kOneTraining, Shape::kStages, Shape::kFolds, Shape::kSearch}),
        .processes = dice.one_of(
            {Processes::kOne, Processes::kOne, Processes::kChildren, Processes::kCommands, Processes::kLaunches}),
        .folder = dice.one_of({kShared, kShared, kShared, kShared, kOwn, kOwn, kTimeOfLaunch, kTimeOfRound}),
        .seeding = dice.one_of({Seeding::kEqual, Seeding::kByCall, Seeding::kOnce, Seeding::kNone}),
        .run_name = dice.one_in(2) ? RunName::kNone : dice.one_of({RunName::kTime, RunName::kJob, RunName::kRandom}),
        .is_python = dice.one_in(2),
        .has_identity = dice.one_in(5),
        .has_declared_name = dice.one_in(5),
        .has_step_ids = dice.one_in(2),
        .is_data_visible = dice.one_in(2),
        .has_index_in_state = dice.one_in(5),
        .skips_finished_calls = dice.one_in(2),
        .has_own_checkpoints = dice.one_in(5),
        .scales_settings = dice.one_in(6)};
    program.calls = draw_calls(program.shape, dice);
    return program;
}

std::string Program::text() const {
    std::ostringstream out;
    out << name_of(shape, {"one training", "stages", "folds", "a search"})
        << name_of(processes, {"", ", in child processes", ", as commands", ", as launches"})
        << name_of(folder, {"", ", own folders", ", a folder for each launch", ", a folder for each round"})
        << name_of(seeding, {", equal seeds", ", a seed for each call", ", seeded once", ", unseeded"})
        << name_of(run_name, {"", ", the time as run name", ", the job as run name", ", a random run name"})
        << (is_python ? ", Python" : ", native") << (has_identity ? ", identities" : "")
        << (has_declared_name ? ", --name" : "") << (has_step_ids ? ", srun" : "")
        << (is_data_visible ? "" : ", hidden data") << (has_index_in_state ? ", its index in the state" : "")
        << (skips_finished_calls ? ", skips finished calls" : "") << (has_own_checkpoints ? ", own checkpoints" : "")
        << (scales_settings ? ", scales its settings" : "") << "; shapes/settings/data:";
    for (const Call& call : calls) {
        out << ' ' << call.shapes << '/' << call.settings << '/' << call.data
            << name_of(call.ending, {"", " (finishes early)", " (callback)", " (break)"});
    }
    return out.str();
}

state::OpeningState Program::opening_state(const Task& task, const Weights& weights, Edit edit,
                                           std::size_t world_size) const {
    const auto digest_of = [](std::uint64_t one, std::uint64_t other = 0) {
        return state::checksum_of(std::to_string(one) + " " + std::to_string(other));
    };
    const Call& call = calls[task.index];
    const std::uint64_t rate = (call.settings + task.draw) + (edit == Edit::kSettings ? 100 : 0);
    state::OpeningState opening{.shapes = digest_of(call.shapes, edit == Edit::kNewState ? 1 : 0),
                                .optimizer = digest_of(rate, scales_settings ? world_size : 0),
                                .data = is_data_visible ? digest_of(call.data, edit == Edit::kData ? 1 : 0) : 1,
                                .weights = digest_of(weights.seed, weights.digest)};
    if (!is_python) {
        opening.numbers = digest_of(has_index_in_state ? task.index : 0);
        return opening;
    }
    opening.writes = digest_of(weights.digest != 0 ? 1 : 0, weights.step > 0 ? 1 : 0);
    if (seeding != Seeding::kNone) {
        opening.weights_seed = digest_of(seeding == Seeding::kByCall ? task.index : 0);
    }
    return opening;
}

bool Program::differ_steadily(const Task& one, const Task& other) const {
    const bool have_own_places =
        has_identity || processes == Processes::kCommands || has_launch_per_call() || folder == Folder::kOwn;
    return (have_own_places && one.index != other.index) ||
           opening_state(one, {}, Edit::kNone, 1) != opening_state(other, {}, Edit::kNone, 1);
}

}  // namespace ddl::sim
