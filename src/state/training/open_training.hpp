// One rank's handle on a training in one round: it joins the Lifecycle, which decides, to the engine, which acts.
//
// Training, Snapshots and the C interface each own one, and call it from the training thread. Whatever the Lifecycle
// must know of goes through this class, and the rest straight to engine(). Calls throw as those of Snapshots do.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "state/check/resume_check.hpp"
#include "state/engine/engine.hpp"
#include "state/training/start.hpp"

namespace ddl::state {

class OpenTraining {
public:
    // Leaks the object in a forked child, which has none of the threads that the destructor would wait for.
    struct Closer {
        void operator()(OpenTraining* training) const;
    };
    using Pointer = std::unique_ptr<OpenTraining, Closer>;

    [[nodiscard]] static Pointer open(const ddlaunch::World& world, const std::string& directory,
                                      const ddlaunch::SnapshotOptions& options);
    [[nodiscard]] static Pointer open(ddlaunch::Round& round, const std::string& directory,
                                      const ddlaunch::SnapshotOptions& options);

    [[nodiscard]] SnapshotEngine& engine() {
        return engine_;
    }
    [[nodiscard]] Lifecycle& lifecycle() {
        return lifecycle_;
    }
    [[nodiscard]] ResumeCheck& check() {
        return check_;
    }
    [[nodiscard]] ProgramFacts& program() {  // the caller fills it in before choose()
        return program_;
    }

    void describe_fresh_state(const std::string& text);  // see DDL_FACT_FRESH_STATE
    // Agrees on the training unless that is done. Null: there is no agent that holds snapshots.
    TrainingStart* choose(ddlaunch::Store::Timeout timeout);
    [[nodiscard]] TrainingStart* chosen();  // null before choose()
    [[nodiscard]] std::unique_ptr<LoadedSnapshot> resume(std::uint64_t at_least, ddlaunch::Store::Timeout timeout);
    [[nodiscard]] Lifecycle::Start start(const Lifecycle::SnapshotFacts& snapshot);
    void on_step();
    // These two give the verdict on a resume when it is due. Under --strict, a difference throws CheckpointError.
    void reach(SamplePoint point, std::span<const CheckedTensor> state);
    void conclude_check();
    void begin(std::uint64_t step);
    void done();
    void allow_stop();
    void finish();
    void leave();

private:
    OpenTraining(const ddlaunch::World& world, const std::optional<ddlaunch::Round>& round,
                 const std::string& directory, const ddlaunch::SnapshotOptions& options);

    [[noreturn]] void refuse();
    void apply_effects();
    void abandon_check();
    void report(const Verdict& verdict);

    const bool is_in_process_;  // under run_elastic
    bool has_refused_ = false;
    Lifecycle lifecycle_;
    ProgramFacts program_;
    std::optional<TrainingStart> start_;  // destroyed after the engine, whose copier calls it
    std::optional<ddlaunch::Store> resume_store_;
    SnapshotEngine engine_;
    ResumeCheck check_{engine_};
};

}  // namespace ddl::state
