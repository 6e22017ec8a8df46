#include "sim/lifecycle_program.hpp"

#include <sstream>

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
        .processes = dice.one_of({Processes::kOne, Processes::kOne, Processes::kChildren, Processes::kCommands}),
        .folder = dice.one_of({kShared, kShared, kShared, kShared, kOwn, kOwn, kTimeOfLaunch, kTimeOfRound}),
        .seeding = dice.one_of({Seeding::kEqual, Seeding::kByCall, Seeding::kOnce, Seeding::kNone}),
        .run_name = dice.one_in(2) ? RunName::kNone : dice.one_of({RunName::kTime, RunName::kJob, RunName::kRandom}),
        .is_python = dice.one_in(2),
        .is_named = dice.one_in(5),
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
        << name_of(processes, {"", ", in child processes", ", as commands"})
        << name_of(folder, {"", ", own folders", ", a folder for each launch", ", a folder for each round"})
        << name_of(seeding, {", equal seeds", ", a seed for each call", ", seeded once", ", unseeded"})
        << name_of(run_name, {"", ", the time as run name", ", the job as run name", ", a random run name"})
        << (is_python ? ", Python" : ", native") << (is_named ? ", named" : "")
        << (is_data_visible ? "" : ", hidden data") << (has_index_in_state ? ", its index in the state" : "")
        << (skips_finished_calls ? ", skips finished calls" : "") << (has_own_checkpoints ? ", own checkpoints" : "")
        << (scales_settings ? ", scales its settings" : "") << "; shapes/settings/data:";
    for (const Call& call : calls) {
        out << ' ' << call.shapes << '/' << call.settings << '/' << call.data
            << name_of(call.ending, {"", " (finishes early)", " (callback)", " (break)"});
    }
    return out.str();
}

std::map<state::Trait, std::string> Program::traits(const Task& task, const Weights& fresh, Edit edit,
                                                    std::size_t world_size) const {
    using enum state::Trait;
    using std::to_string;
    const Call& call = calls[task.index];
    const std::string scale = scales_settings ? " times " + to_string(world_size) : "";
    const bool is_in_loop = shape == Shape::kFolds || shape == Shape::kSearch;
    const std::string site = !shows_call_site() ? "" : is_in_loop ? "site=loop" : "site=once " + to_string(task.index);
    return {{kSite, site},
            {kShapes, to_string(call.shapes) + (edit == Edit::kNewState ? " and more" : "")},
            {kSettings, to_string(call.settings + task.draw) + scale + (edit == Edit::kSettings ? " edited" : "")},
            {kData, is_data_visible ? to_string(call.data) + (edit == Edit::kData ? " replaced" : "") : ""},
            {kValues, has_index_in_state ? to_string(task.index) : ""},
            {kTensors, to_string(fresh.seed + fresh.digest)}};
}

bool Program::differ_steadily(const Task& one, const Task& other) const {
    const bool have_own_places = is_named || processes == Processes::kCommands || folder == Folder::kOwn;
    const auto inputs = [this](const Task& task) {
        auto texts = traits(task, {}, Edit::kNone, 1);
        texts.erase(state::Trait::kValues);
        return texts;
    };
    return (have_own_places && one.index != other.index) || inputs(one) != inputs(other);
}

}  // namespace ddl::sim
