// Decides whether a program's exits are its answer to Slurm's advance signal, and which exit code the job then has.
//
// The coordinator has one PlannedStop for each round. Nodes report the signal only if the program handles it itself.
// The stop begins at once if that signal stops the job anyway, and otherwise at the first exit with an error code in
// the ten minutes after it. From then on no death stops the round or leads to a restart. Only a crash from before that
// exit calls the stop off. Each node limits the time for saving (core/agent/local_planned_stop.hpp). This class does no
// I/O.
#pragma once

#include <optional>
#include <vector>

#include "core/rounds/job.hpp"

namespace ddl::core {

class PlannedStop {
public:
    void on_signal(Job& job, const wire::AdvanceSignal& report);
    // Call it when a worker has exited with 0. That begins no stop, because the program may simply have finished.
    void on_success(Job& job);
    // Returns whether the death is part of the stop. Otherwise it is a failure like any other.
    [[nodiscard]] bool on_death(Job& job, const wire::Death& death);

    [[nodiscard]] bool is_under_way() const {
        return is_under_way_;
    }
    // Returns the job's end. `deaths` are those of the whole round, with the first cause at the front.
    [[nodiscard]] wire::JobOver verdict(const std::vector<wire::Death>& deaths) const;

private:
    [[nodiscard]] bool awaits_answer(Instant now) const;
    void begin(Job& job);
    void tell_members(Job& job);

    int signal_ = 0;
    std::optional<Instant> signalled_at_;
    bool is_stop_signal_ = false;
    bool has_told_members_ = false;
    bool is_under_way_ = false;
    // When the first rank exited with an error code, other than for a lost connection.
    std::optional<Instant> first_exit_at_;
};

}  // namespace ddl::core
