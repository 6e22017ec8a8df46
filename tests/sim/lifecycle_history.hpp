// One seeded history: a random program, and the launches, rounds and faults that take it to its end.
//
// The last launch has no fault. If the program has then finished, one more job of a chain follows, and the user
// then runs the same program a second time.
#pragma once

#include "sim/lifecycle_call.hpp"
#include "sim/lifecycle_cluster.hpp"
#include "sim/lifecycle_oracle.hpp"

namespace ddl::sim {

class TrainingHistory {
public:
    TrainingHistory(std::uint64_t seed, LifecycleCounts& counts);

    void play(bool has_faults);  // throws BrokenPromise
    [[nodiscard]] const std::string& transcript() const {
        return job_.transcript;
    }

private:
    enum class Faults : std::uint8_t { kNone, kRandom, kFalseStart };

    void run_to_end(bool has_faults);
    void submit(state::ResumeMode mode);
    void prepare_next_launch();
    void follow_remedy();
    void begin_launch();
    bool run_job(Faults faults);           // true: all launches of the batch script have succeeded
    bool run_launch(Faults faults);        // true: the launch has succeeded
    bool on_stopped(const Stopped& stop);  // true: only one node is drained, and the launch goes on
    void begin_round(Faults faults);
    void run_program();
    [[nodiscard]] Weights fresh_weights(std::size_t index, std::size_t earlier_calls);
    [[nodiscard]] state::ChoiceRequest request_for(const Task& task, const Weights& weights) const;
    bool run_call(const Task& task, const Weights& fresh);  // false: the library has ended the process
    void train(OpenCall& call, const Task& task, Weights& weights);
    void take_snapshot(OpenCall& call, const SnapshotContent& content);

    TrainingJob job_;
    Dice& dice_ = job_.dice;
    const Program program_;
    Cluster cluster_{job_};
    LifecycleOracle oracle_;
    bool is_second_run_ = false;
    std::string refusal_;  // The error that has ended the last launch, if it was refused.
    std::string time_of_round_;
    std::optional<std::uint64_t> steps_until_stop_;
    // The program's own files.
    std::map<std::size_t, Weights> results_;
    std::map<Task, Weights> checkpoints_;
};

}  // namespace ddl::sim
