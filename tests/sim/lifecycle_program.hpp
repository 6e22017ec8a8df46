// A random program with one or more trainings, and what the library can see of each of its calls.
//
// Pure. A training's state is a digest of the steps that have led to it, so any step of another training shows.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <random>
#include <string>
#include <vector>

#include "state/format/record.hpp"

namespace ddl::sim {

class Dice {
public:
    explicit Dice(std::uint64_t seed) : random_(seed) {
    }
    std::uint64_t word() {
        return random_();
    }
    std::uint64_t below(std::uint64_t end) {
        return random_() % end;
    }
    bool one_in(std::uint64_t count) {
        return below(count) == 0;
    }
    template <typename T>
    T one_of(std::initializer_list<T> choices) {
        return choices.begin()[below(choices.size())];
    }

private:
    std::mt19937_64 random_;
};

inline constexpr std::uint64_t kStepsOfTraining = 5;

// The version of the program's source. kData stands for replaced data, with the source unchanged.
enum class Edit : std::uint8_t { kNone, kComment, kSettings, kNewState, kData };

// Which training a call really is. The library never sees this.
struct Task {
    std::size_t index = 0;   // its place in the program
    std::uint64_t draw = 0;  // the settings that a search has drawn

    friend auto operator<=>(const Task&, const Task&) = default;
};

struct Weights {
    std::uint64_t seed = 0;    // of the initial values; a result is right with any seed
    std::uint64_t digest = 0;  // of all steps, also those of earlier stages
    std::uint64_t step = 0;

    void train(const Task& task);
};

struct Program {
    enum class Shape : std::uint8_t { kOneTraining, kStages, kFolds, kSearch };
    // With kCommands, a wrapper runs one command for each call. With kLaunches, the batch script has one launch for
    // each call. Both pass `--part=N`.
    enum class Processes : std::uint8_t { kOne, kChildren, kCommands, kLaunches };
    enum class Folder : std::uint8_t { kShared, kOwn, kTimeOfLaunch, kTimeOfRound };
    enum class Seeding : std::uint8_t { kEqual, kByCall, kOnce, kNone };
    enum class RunName : std::uint8_t { kNone, kTime, kJob, kRandom };  // an argument that the batch script adds
    // After kCallback the caller reports that it leaves the training. After kBreak it reports nothing.
    enum class Ending : std::uint8_t { kLastStep, kEarlyFinish, kCallback, kBreak };

    struct Call {
        std::uint64_t shapes = 0;
        std::uint64_t settings = 0;
        std::uint64_t data = 0;
        Ending ending = Ending::kLastStep;

        [[nodiscard]] bool finishes() const {
            return ending == Ending::kLastStep || ending == Ending::kEarlyFinish;
        }
        [[nodiscard]] std::uint64_t steps() const {
            return ending == Ending::kLastStep ? kStepsOfTraining : kStepsOfTraining - 2;
        }
    };

    Shape shape{};
    Processes processes{};
    Folder folder{};
    Seeding seeding{};
    RunName run_name{};
    bool is_python = false;  // Only a Python program shows its seed, and that it has loaded a checkpoint.
    bool has_identity = false;
    bool has_declared_name = false;  // The batch script passes --name.
    bool has_step_ids = false;       // The batch script starts each launch with srun.
    bool is_data_visible = false;
    bool has_index_in_state = false;
    bool skips_finished_calls = false;
    bool has_own_checkpoints = false;
    bool scales_settings = false;  // with the world size
    std::vector<Call> calls{};

    [[nodiscard]] static Program draw(Dice& dice);
    [[nodiscard]] std::string text() const;
    [[nodiscard]] state::OpeningState opening_state(const Task& task, const Weights& weights, Edit edit,
                                                    std::size_t world_size) const;
    // Whether two calls differ in something that is the same at each start.
    [[nodiscard]] bool differ_steadily(const Task& one, const Task& other) const;
    [[nodiscard]] bool has_launch_per_call() const {
        return processes == Processes::kLaunches;
    }
    [[nodiscard]] bool has_one_command() const {
        return processes == Processes::kOne || processes == Processes::kChildren;
    }
    // Whether the program shows a seed, although a call's weights depend on how many calls it has skipped.
    [[nodiscard]] bool has_unsteady_weights() const {
        return is_python && seeding == Seeding::kOnce && skips_finished_calls && processes == Processes::kOne;
    }
    [[nodiscard]] bool has_time_in_folder() const {
        return folder == Folder::kTimeOfLaunch || folder == Folder::kTimeOfRound;
    }
};

}  // namespace ddl::sim
