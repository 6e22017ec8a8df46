// The check of a resume for a Training: the steps after a snapshot must see what they saw before the fault or stop.
//
// Owned by Training, and called from the training thread. The agent keeps each rank's notes beside the snapshot. A
// call may wait for the agent, for a planned stop, or once after a resume for the other ranks.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "ddlaunch/named_state.hpp"
#include "state/api/step_notes.hpp"
#include "state/training/open_training.hpp"
#include "wire/job_note.hpp"

namespace ddl::state {

class SelfCheck {
public:
    SelfCheck(OpenTraining& training, const ddlaunch::World& world) : training_(training), world_(world) {
    }

    void on_resume(const LoadedSnapshot& snapshot);
    void observe(const std::string& name, const ddlaunch::detail::PieceLister& list);
    void on_step_done(std::uint64_t steps);
    void before_snapshot();  // after on_step_done(), for a snapshot that further steps may follow
    void on_finish();

private:
    void send_notes();
    void conclude();
    [[nodiscard]] std::string obstacle(bool has_any_rank_calls) const;
    void report(wire::ResumeCheck verdict, const std::string& predicate);

    OpenTraining& training_;
    const ddlaunch::World& world_;
    StepNotes notes_;
    std::size_t calls_in_step_ = 0;  // counts observe(), up to the number of notes that a step may have
    std::size_t calls_in_last_step_ = 0;
    bool has_calls_ = false;

    std::optional<std::uint64_t> resumed_step_;  // reset when the verdict is given
    int resumed_world_size_ = 0;
    bool has_compared_ = false;
    std::string difference_;  // describes the first difference that this rank has found
};

}  // namespace ddl::state
