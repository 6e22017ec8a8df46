// Decides whether a program's training state may contain the results of an aborted NCCL collective.
//
// An abort ends NCCL's kernels without an error, and leaves garbage in their buffers. A program is safe if it
// synchronises the stream and checks for an abort between a collective and the use of its results. The library cannot
// see that use. So it trusts a program that checks, unless the program's other calls show that it does not check in
// every step.
//
// This class does no I/O. result_watch.hpp holds the process's only instance.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace ddl::worker {

class ResultChecks {
public:
    // kUnseen means that the program has the raw NCCL handle, and can launch collectives without on_launches().
    enum class Handles : std::uint8_t { kSupervised, kUnseen };

    void on_launches(std::uint64_t count, Handles handles);
    // Records launches on a communicator that the library does not own. The library may miss some launches on such a
    // communicator, and does not learn when it is destroyed.
    void on_foreign_launches(std::uint64_t count);
    // Called when none of the library's communicators is in use: the last was closed, or the first is about to open.
    void on_idle();

    void on_new_round();
    void on_round_broken();
    void on_abort();  // a communicator was aborted, other than on request of the thread that uses it

    void on_wait_passed();   // the library itself has seen the stream finish
    void on_check_passed();  // a check by the program found no abort; the program should have synchronised first
    void on_check_failed();
    void on_call_failed();

    void on_save(std::uint64_t step);
    // Called when the program updates its state with the results of the collectives that it has launched so far.
    void on_update();
    // Marks the state as possibly corrupt until the next check passes. `remedy` tells the user what the program should
    // have done to keep its state usable.
    void on_risk(std::string remedy);

    // Whether a communicator was aborted while the round was intact, and no call has reported that to the program yet.
    [[nodiscard]] bool has_unreported_abort() const;
    [[nodiscard]] bool is_round_broken() const {
        return round_broken_;
    }
    [[nodiscard]] bool may_save() const;
    // Returns an empty string if the state is trustworthy and can be offered to other ranks. Otherwise returns advice
    // for the user on how the program could have kept its state trustworthy.
    [[nodiscard]] std::string doubt() const;

private:
    [[nodiscard]] bool may_have_garbage() const;
    [[nodiscard]] bool checks_each_step() const;

    bool has_launched_ = false;
    bool has_unseen_launches_ = false;  // also set if the library did not see some launches finish
    bool has_foreign_communicator_ = false;
    bool round_broken_ = false;
    bool aborted_ = false;
    bool abort_reported_ = false;
    bool stopped_by_check_ = false;

    // Records how regularly the program checks for aborts. This is kept across rounds and communicators.
    struct Habit {
        std::uint64_t checks_passed = 0;
        std::uint64_t most_launches_in_set_up = 0;  // the most launches seen before a communicator's first check
        std::uint64_t most_launches_in_step = 0;    // the most launches seen between two checks
    };
    Habit habit_;
    bool is_setting_up_ = true;

    // The remaining members describe what has happened since the last check that passed.
    std::uint64_t launches_ = 0;
    std::optional<std::uint64_t> saved_step_;
    bool has_saved_two_steps_ = false;
    std::string risk_;
};

inline constexpr char kCheckBeforeUpdates[] =
    "synchronise and call check() (in C, ddl_round_broken) between the collectives and the update of each step";

}  // namespace ddl::worker
