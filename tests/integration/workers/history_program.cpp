// A program with several trainings, for harness/histories.py. Each argument NAME,FOLD,SEED,RATE,KIND is a call.
//
//   --output=FOLDER   All calls share this folder.
//   --unseeded        A call that has made steps before a restart builds another model after it.
//   --named           Each call has its name as its identity.
//   --skip-done       Leave out the calls whose results are stored.
//   --skip-begun      Leave out all that have made a step, as a search does that draws new settings.
//   --children        Each call runs in a child process; with --side-by-side, all do so at once.
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <ddlaunch/collectives.hpp>
#include <ddlaunch/training.hpp>
#include <filesystem>
#include <fstream>
#include <random>
#include <set>
#include <sstream>
#include <thread>

namespace {

constexpr std::uint64_t kSteps = 60;
constexpr std::uint64_t kEpoch = 10;

struct Call {
    std::string name;
    unsigned fold = 0;
    unsigned seed = 0;
    double rate = 0;
    std::string kind;
    unsigned earlier_steps = 0;
    bool is_done = false;
};

Call read_call(std::string text) {
    Call call;
    std::replace(text.begin(), text.end(), ',', ' ');
    std::istringstream(text) >> call.name >> call.fold >> call.seed >> call.rate >> call.kind;
    std::ifstream journal("journal");
    for (std::string name, point, rest; std::getline(journal >> name >> point, rest);) {
        call.earlier_steps += name == call.name && point != "opens" ? 1U : 0U;
        call.is_done = call.is_done || (name == call.name && point == "done");
    }
    return call;
}

struct Program {
    const ddlaunch::World world = ddlaunch::World::from_environment();
    std::set<std::string> flags;
    std::string output = "out";
    std::vector<std::uint64_t> weights;
    std::mt19937 engine;

    void reach(const Call& call, const std::string& point, const std::string& result = "") const {
        if (world.rank != 0) {
            return;
        }
        std::ofstream("journal", std::ios::app)
            << call.name << ' ' << point << ' ' << getpid() << ' ' << result << '\n';
        while (std::filesystem::exists("hold." + call.name + "." + point)) {
            std::this_thread::sleep_for(std::chrono::milliseconds(5));
        }
    }

    void save(std::uint64_t step) const {
        std::filesystem::create_directories(output);
        std::ofstream(output + "/draft") << step << ' ' << weights[0] << ' ' << weights[1] << ' ' << engine;
        std::filesystem::rename(output + "/draft", output + "/checkpoint");
    }

    void train(Call call) {
        ddlaunch::TrainingOptions options{.identity = flags.contains("--named") ? call.name : ""};
        if (std::ifstream checkpoint(output + "/checkpoint"); checkpoint) {
            checkpoint >> options.first_step >> weights[0] >> weights[1] >> engine;
        }
        const std::vector state{ddlaunch::replicated("weights", weights), ddlaunch::own("random", engine),
                                ddlaunch::replicated("fold", call.fold), ddlaunch::replicated("rate", call.rate)};
        ddlaunch::Training training(world, output + "/snapshots", state, options);
        while (!training.finished() && training.step() < kSteps) {
            const std::uint64_t step = training.step() + 1;
            const std::uint64_t batch = engine() + call.fold;
            training.observe("batch", batch);
            ddlaunch::barrier();
            weights = {weights[1], 3 * weights[0] + weights[1] + batch * static_cast<std::uint64_t>(1e4 * call.rate)};
            if (call.kind == "saves" && step % kEpoch == 0 && world.rank == 0) {
                save(step);
            }
            reach(call, std::to_string(step));
            training.step_done();
            if (call.kind == "early" && step == 2 * kEpoch) {
                break;
            }
        }
        training.finish();
    }

    void run(const Call& call) {
        reach(call, "opens");
        if (call.seed != 0) {
            engine.seed(call.seed + (flags.contains("--unseeded") ? call.earlier_steps : 0));
            weights = {engine(), engine()};
        }
        train(call);
        const std::uint64_t result = weights[0] ^ weights[1] ^ engine();
        const bool is_equal_on_all_ranks = std::ranges::count(ddlaunch::all_gather(result), result) == world.world_size;
        reach(call, "returns", is_equal_on_all_ranks ? std::to_string(result) : "unequal");
        reach(call, "done");
    }
};

bool have_children_succeeded() {
    for (int status = 0; wait(&status) > 0;) {
        if (status != 0) {
            return false;
        }
    }
    return true;
}

}  // namespace

int main(int argc, char** argv) {
    Program program;
    std::vector<Call> calls;
    for (const std::string& argument : std::vector<std::string>(argv + 1, argv + argc)) {
        if (argument.starts_with("--output=")) {
            program.output = argument.substr(argument.find('=') + 1);
        } else if (argument.starts_with("--")) {
            program.flags.insert(argument);
        } else {
            calls.push_back(read_call(argument));
        }
    }
    const std::set<std::string>& flags = program.flags;
    for (const Call& call : calls) {
        if ((call.is_done && flags.contains("--skip-done")) ||
            (call.earlier_steps > 0 && flags.contains("--skip-begun"))) {
            continue;
        }
        if (!flags.contains("--children")) {
            program.run(call);
        } else if (fork() == 0) {
            program.run(call);
            return 0;
        } else if (!flags.contains("--side-by-side") && !have_children_succeeded()) {
            return 1;
        }
    }
    return have_children_succeeded() ? 0 : 1;
}
