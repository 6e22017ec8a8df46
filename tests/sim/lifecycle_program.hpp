// A random program with one or more trainings, and what the library can see of each of its calls.
//
// Pure. A training's state is a digest of the steps that have led to it, so any step of another training shows.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <map>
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
    enum class Processes : std::uint8_t { kOne, kChildren, kCommands };  // a wrapper's commands have `--part=N`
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
    bool is_python = false;  // so that its stack shows where each call comes from
    bool is_named = false;
    bool is_data_visible = false;
    bool has_index_in_state = false;
    bool skips_finished_calls = false;
    bool has_own_checkpoints = false;
    bool scales_settings = false;  // with the world size
    std::vector<Call> calls{};

    [[nodiscard]] static Program draw(Dice& dice);
    [[nodiscard]] std::string text() const;
    [[nodiscard]] std::map<state::Trait, std::string> traits(const Task& task, const Weights& fresh, Edit edit,
                                                             std::size_t world_size) const;
    // Whether something other than the freshly built tensors and values tells the two apart.
    [[nodiscard]] bool differ_steadily(const Task& one, const Task& other) const;
    [[nodiscard]] bool shows_call_site() const {
        return is_python && processes == Processes::kOne;
    }
    [[nodiscard]] bool has_time_in_folder() const {
        return folder == Folder::kTimeOfLaunch || folder == Folder::kTimeOfRound;
    }
};

}  // namespace ddl::sim
