// Decides whether a program's state may hold the results of an aborted NCCL collective.
//
// An abort ends NCCL's kernels without an error, and leaves garbage in their buffers. A program is safe if it
// synchronises and checks between a collective and the use of its results. That use cannot be seen, so a program that
// checks is trusted unless its other calls show that it does not check in each step.
//
// Pure. result_watch.hpp has the one of the process.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace ddl::worker {

class ResultChecks {
public:
    // kUnseen: the program can launch collectives without on_launches() being called.
    enum class Handles : std::uint8_t { kSupervised, kUnseen };

    void on_launches(std::uint64_t count, Handles handles);
    // A communicator that the library does not own. Its launches can be unseen, and so is its end.
    void on_foreign_launches(std::uint64_t count);
    // No communicator of the library is at work: the last one was closed, or the first one is about to be used.
    void on_idle();

    void on_new_round();
    void on_round_broken();
    void on_abort();  // of one communicator, and not by the thread that uses it

    void on_wait_passed();   // the library has seen the stream finish
    void on_check_passed();  // the program should have synchronised
    void on_check_failed();
    void on_call_failed();

    void on_save(std::uint64_t step);
    // The state is being updated with what the collectives so far have returned.
    void on_update();
    // The state is at risk until the next check passes. `remedy` is what would have spared the process.
    void on_risk(std::string remedy);

    // A communicator was aborted in a round that is not broken, and no call has failed for it yet.
    [[nodiscard]] bool has_unreported_abort() const;
    [[nodiscard]] bool is_round_broken() const {
        return round_broken_;
    }
    [[nodiscard]] bool may_save() const;
    // Empty: the state can be offered to other ranks. Otherwise the remedy.
    [[nodiscard]] std::string doubt() const;

private:
    [[nodiscard]] bool may_have_garbage() const;
    [[nodiscard]] bool checks_each_step() const;

    bool has_launched_ = false;
    bool has_unseen_launches_ = false;  // or some whose end was not seen
    bool has_foreign_communicator_ = false;
    bool round_broken_ = false;
    bool aborted_ = false;
    bool abort_reported_ = false;
    bool stopped_by_check_ = false;

    // It outlasts rounds and communicators.
    struct Habit {
        std::uint64_t checks_passed = 0;
        std::uint64_t most_launches_in_set_up = 0;  // before a communicator's first check
        std::uint64_t most_launches_in_step = 0;    // between two checks
    };
    Habit habit_;
    bool is_setting_up_ = true;

    // Since the last check that passed:
    std::uint64_t launches_ = 0;
    std::optional<std::uint64_t> saved_step_;
    bool has_saved_two_steps_ = false;
    std::string risk_;
};

inline constexpr char kCheckBeforeUpdates[] =
    "synchronise and call check() (in C, ddl_round_broken) between the collectives and the update of each step";

}  // namespace ddl::worker
