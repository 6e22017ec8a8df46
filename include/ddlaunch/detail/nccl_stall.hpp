// Finds the ranks that hold up NCCL's initialisation. Used by the worker library and by c10d.hpp.
//
// No rank finishes initialising alone, so the list of ready ranks tells little. Each rank therefore signs a list when
// it enters NCCL, and another when it gives up. The ranks' deadlines pass together, so a rank that signs neither
// "ready" nor one of these soon afterwards is frozen or dead.
#pragma once

#include <algorithm>
#include <chrono>
#include <string>
#include <thread>
#include <vector>

#include <ddlaunch/group_meeting.hpp>

namespace ddlaunch::detail {

inline constexpr char kEnteredList[] = "entered";
inline constexpr char kTimedOutList[] = "timed out";
inline constexpr char kFailedList[] = "failed";

// The reason for a timeout's text. Blocks up to a second, besides the store's answers.
inline std::string find_stalled_ranks(Meeting& meeting) try {
    using std::chrono::milliseconds;
    const auto named = [](const std::vector<int>& ranks, const char* why) {
        return "all ranks arrived, but these are not ready: " + world_ranks(ranks) + " (" + why + ")";
    };
    const std::vector<int>& members = meeting.group().members;
    if (const auto outside = meeting.unsigned_ranks(kEnteredList, members); !outside.empty()) {
        return named(outside, "did not enter NCCL");
    }
    const auto deadline = std::chrono::steady_clock::now() + std::min(meeting.timeout(), milliseconds(1000));
    for (milliseconds pause(20);; pause *= 2) {
        const auto unfinished = meeting.unsigned_ranks(kTimedOutList, meeting.unsigned_ranks("ready", members));
        if (unfinished.empty()) {
            return "all ranks arrived and are waiting inside NCCL; check the network between them (NCCL_DEBUG=INFO)";
        }
        const auto silent = meeting.unsigned_ranks(kFailedList, unfinished);
        if (silent.empty()) {
            return named(unfinished, "failed inside NCCL");
        }
        const auto now = std::chrono::steady_clock::now();
        if (now >= deadline) {
            return named(silent, "stopped responding inside NCCL");
        }
        std::this_thread::sleep_until(std::min(now + pause, deadline));
    }
} catch (const StoreError&) {
    return "cannot read from the store which ranks are ready";
}

// The failure that is on its way matters more than an error of the store.
inline void sign_if_possible(Meeting& meeting, const char* list) {
    try {
        meeting.sign(list);
    } catch (const StoreError&) {
    }
}

}  // namespace ddlaunch::detail
