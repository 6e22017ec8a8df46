// A Training with each kind of state. It prints that state at its start and at its end, as "begin|end RANK: JSON".
//
// Variables steer it, because arguments would name another training. STEPS is the last step, EXIT the exit code
// after finish(), and DDLAUNCH_TEST_VARIANT has words that change the program. That prefix keeps a variable from
// counting as a setting. The first argument, if any, is a log file.
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <ddlaunch/collectives.hpp>
#include <ddlaunch/elastic.hpp>
#include <ddlaunch/training.hpp>
#include <fstream>
#include <sstream>
#include <thread>

namespace {

constexpr std::size_t kRows = 3;  // so that one of four ranks has none
constexpr std::size_t kColumns = 2;

std::string variable(const char* name) {
    const char* const value = std::getenv(name);
    return value != nullptr ? value : "0";
}

bool is_variant(const char* word) {
    return variable("DDLAUNCH_TEST_VARIANT").find(word) != std::string::npos;
}

void meet_other_ranks() {
    if (!is_variant("solitary")) {
        ddlaunch::barrier();
    }
}

struct Program {
    const ddlaunch::World world = ddlaunch::World::from_environment();
    const bool is_last_rank = world.rank == world.world_size - 1;
    std::vector<std::uint64_t> weights = std::vector<std::uint64_t>(20'000);
    std::vector<std::uint64_t> rows =
        std::vector<std::uint64_t>((first_row(world.rank + 1) - first_row(world.rank)) * kColumns);
    std::vector<float> floats = std::vector<float>(1000);
    std::vector<int> history;
    std::mt19937 engine{static_cast<unsigned>(is_variant("pairs") ? world.rank / 2 : 0)};
    ddlaunch::Sampler sampler{1000, is_variant("other-batch") ? 20U : 10U};

    [[nodiscard]] std::size_t first_row(int rank) const {
        return kRows * static_cast<std::size_t>(rank) / static_cast<std::size_t>(world.world_size);
    }

    // Only the last rank has a misfit.
    std::vector<ddlaunch::NamedState> state() {
        std::vector named{ddlaunch::replicated("weights", weights), ddlaunch::replicated("sampler", sampler),
                          ddlaunch::own("history", history), ddlaunch::own("random", engine),
                          ddlaunch::shard("rows", rows, {kRows, kColumns}, {first_row(world.rank), 0})};
        if (is_last_rank && is_variant("other-shape")) {
            weights.push_back(0);
        } else if (is_last_rank && is_variant("other-type")) {
            named.front() = ddlaunch::replicated("weights", ddlaunch::View(weights.data(), {weights.size()}, "F64"));
        } else if (is_last_rank && is_variant("more-names")) {
            named.push_back(ddlaunch::own("extra", engine));
        } else if (is_last_rank && is_variant("fewer-names")) {
            named.pop_back();
        } else if (is_variant("only-replicated")) {
            named = {ddlaunch::replicated("weights", weights)};
        } else if (is_variant("only-own")) {
            named = {ddlaunch::own("history", history)};
        } else if (is_variant("own-weights")) {
            named.front() = ddlaunch::own("weights", floats);
        } else if (is_variant("only-sampler")) {
            named = {ddlaunch::replicated("sampler", sampler)};
        } else if (is_variant("functions")) {
            name_by_functions(named);
        } else if (rows.empty()) {  // chunks of a fixed size put an empty shard behind the tensor's end
            named.back() = ddlaunch::shard("rows", rows, {kRows, kColumns}, {kRows + 1, 0});
        }
        return named;
    }

    // The load function moves the weights, so their View is valid only after it.
    void name_by_functions(std::vector<ddlaunch::NamedState>& named) {
        const auto save = [this](std::ostream& out) {
            out << engine;
        };
        const auto load = [this](std::istream& in) {
            in >> engine;
            weights = std::vector<std::uint64_t>(weights.size());
        };
        const auto view = [this] {
            return ddlaunch::View(history.data(), {history.size()});
        };
        const auto resize = [this](std::uint64_t length) {
            history.resize(length);
        };
        named[0] = ddlaunch::replicated("weights", [this] { return ddlaunch::View(weights.data(), {weights.size()}); });
        named[2] = ddlaunch::own("history", ddlaunch::Resizable{view, resize});
        named[3] = ddlaunch::own("random", ddlaunch::SaveAndLoad{save, load});
    }

    void update() {
        std::vector moved = weights;
        ++moved.back();
        weights.swap(moved);
        for (std::size_t index = 0; index < rows.size(); ++index) {
            rows[index] += first_row(world.rank) * kColumns + index;
        }
        history.push_back(world.rank);
        sampler.advance();
    }

    template <class Number>
    static std::string listed(const std::vector<Number>& numbers) {
        std::string text;
        for (const Number number : numbers) {
            text.append(text.empty() ? "" : ",").append(std::to_string(number));
        }
        return text;
    }

    void print(const char* when, std::uint64_t step) const {
        std::ostringstream line;
        line << when << " " << world.rank << R"(: {"step":)" << step << R"(,"weight":)" << weights.back()
             << R"(,"position":)" << sampler.position() << R"(,"random":)" << std::mt19937(engine)() << R"(,"rows":[)"
             << listed(rows) << R"(],"history":[)" << listed(history) << "]}";
        std::puts(line.str().c_str());
    }
};

void print_course(const char* when, const ddlaunch::Training& training) {
    std::printf("%s:%s%s\n", when, training.resumed() ? " resumed" : " new", training.finished() ? " finished" : "");
}

void train(Program& program, const char* log_path) {
    ddlaunch::TrainingOptions options;
    options.overlap = is_variant("overlap");
    options.keep_world_size = is_variant("keep-size");
    options.first_step = std::stoull(variable("DDLAUNCH_TEST_FIRST_STEP"));
    ddlaunch::Training training(program.world, "snapshots", program.state(), options);
    std::ofstream log(log_path);
    program.print("begin", training.step());
    print_course("opened", training);
    int unnamed = 0;
    for (; training.step() < std::stoull(variable("STEPS")); training.step_done()) {
        training.observe("noise", program.engine());
        training.observe("counter", is_variant("unnamed") && program.is_last_rank ? unnamed++ : 0);
        std::printf("step %d\n", static_cast<int>(training.step()));
        log << training.step() << std::endl;
        std::this_thread::sleep_for(std::chrono::milliseconds(10));
        meet_other_ranks();
        training.wait_copied();
        program.update();
    }
    print_course("trained", training);
    training.finish();
    print_course("closed", training);
    program.print("end", training.step());
    if (is_variant("ends-in-save")) {  // as if the final save had failed, with the training still open
        meet_other_ranks();
        std::_Exit(std::stoi(variable("EXIT")));
    }
}

// The last rank dies in the first step, when all have changed their state.
void train_in_round(Program& program, ddlaunch::Round& round) {
    ddlaunch::Training training(round, "snapshots", program.state());
    const bool is_first_round = round.world().restart_count == 0;
    const bool has_survived = !is_first_round && program.world.restart_count == 0;
    program.print(has_survived ? "survivor" : "begin", training.step());
    for (; training.step() < std::stoull(variable("STEPS")); training.step_done()) {
        program.engine();
        program.update();
        ddlaunch::barrier();
        if (is_first_round && program.is_last_rank) {
            std::raise(SIGKILL);
        }
        ddlaunch::barrier();
    }
    training.finish();
    program.print("end", training.step());
}

}  // namespace

int main(int argc, char** argv) {
    std::setvbuf(stdout, nullptr, _IOLBF, 0);
    std::signal(SIGTERM, is_variant("outlasts") ? SIG_IGN : SIG_DFL);
    Program program;
    if (is_variant("elastic")) {
        ddlaunch::run_elastic([&program](ddlaunch::Round& round) { train_in_round(program, round); });
        return 0;
    }
    const auto report_refusal = [&program](const std::exception& error) {
        std::printf("refused: %s\n", error.what());
        program.print("refused", 0);
        return 1;
    };
    try {
        train(program, argc > 1 ? argv[1] : "/dev/null");
    } catch (const std::invalid_argument& error) {
        return report_refusal(error);
    } catch (const ddlaunch::CheckpointError& error) {
        if (is_variant("careless")) {
            throw;
        }
        return report_refusal(error);
    }
    meet_other_ranks();
    return std::stoi(variable("EXIT"));
}
