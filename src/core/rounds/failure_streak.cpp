#include "core/rounds/failure_streak.hpp"

#include <algorithm>
#include <csignal>
#include <string>
#include <string_view>

#include "base/text.hpp"
#include "core/agent/last_words.hpp"

namespace ddl::core {
namespace {

// Whether the program has come further than at the previous failure. If it reports no steps, the signs of progress are
// a new checkpoint, a long round, or a changed error line, such as another number in "loss is nan at step 70".
bool has_progressed(const wire::FailureStreak& before, const wire::FailureStreak& streak, const RoundWork& work) {
    if (before.step && streak.step) {
        return *streak.step > *before.step;
    }
    return work.wrote_checkpoint || streak.error_line != before.error_line || streak.round_age > kSteadyRound;
}

// Whether the same rank has failed again after moving to another node. It must fail about as soon as it did before,
// because a much later failure is probably unrelated.
bool follows_the_rank(const wire::FailureStreak& before, const wire::FailureStreak& streak) {
    // Allow extra time, because a spare node imports the program for the first time.
    constexpr Duration kSlack = std::chrono::seconds(30);
    return streak.rank >= 0 && streak.rank == before.rank && streak.node != before.node && !before.node.empty() &&
           streak.round_age <= 3 * before.round_age + kSlack;
}

}  // namespace

std::string lasting_part(std::string_view text) {
    constexpr auto kIsDigit = [](char c) {
        return c >= '0' && c <= '9';
    };
    constexpr auto kIsOfWord = [](char c) {
        return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
    };
    std::string rest;
    while (!text.empty()) {
        const auto* const end = std::find_if_not(text.begin(), text.end(), kIsOfWord);
        const std::string_view word = text.substr(0, static_cast<std::size_t>(end - text.begin()));
        if (std::none_of(word.begin(), word.end(), kIsDigit)) {
            rest += word;
        }
        text.remove_prefix(word.size());
        if (!text.empty()) {
            rest += text.front();
            text.remove_prefix(1);
        }
    }
    return rest;
}

bool is_sent_by_others(int signal) {
    return signal == SIGKILL || signal == SIGTERM || signal == SIGINT;
}

bool was_killed_from_outside(const wire::Death& death) {
    return death.kind == wire::DeathKind::kSignalled && !death.told_to_end && is_sent_by_others(death.status);
}

// Whether two deaths show the same failure. If both have an error of their own, the ranks may differ, because chance
// decides which rank hits a common error first, and whether the launcher ends that rank before it exits. Otherwise the
// ranks must match, because a rank that only lost a peer prints the same message whatever the cause was.
bool is_same_failure(const wire::Death& a, const wire::Death& b) {
    const LastWords words_a = last_words(a);
    const LastWords words_b = last_words(b);
    if (words_a.kind != words_b.kind ||
        lasting_part(words_a.error + words_a.continued) != lasting_part(words_b.error + words_b.continued)) {
        return false;
    }
    const bool same_end = a.told_to_end || b.told_to_end || (a.kind == b.kind && a.status == b.status);
    return same_end && (words_a.kind == Words::kOwnError || a.rank == b.rank);
}

wire::FailureStreak next_streak(const wire::FailureStreak& before, const std::vector<wire::Death>& deaths,
                                Duration round_age, const RoundWork& work) {
    const wire::Death& first = deaths.front();
    const LastWords words = last_words(first);
    const bool has_ended = first.kind == wire::DeathKind::kExited || first.kind == wire::DeathKind::kSignalled;
    const std::string signature =
        has_ended && words.kind != Words::kNoError
            ? lasting_part(words.error + words.continued)
            : std::to_string(static_cast<int>(first.kind)) + " " + std::to_string(first.status);
    wire::FailureStreak streak{first.undecided ? "" : first.node,     first.rank, digest(signature),
                               digest(words.error + words.continued), round_age,  work.last_step};

    const bool is_same = streak.signature == before.signature;
    const bool is_error = first.kind != wire::DeathKind::kNodeLost && !was_killed_from_outside(first);
    if (is_error) {
        streak.same_error = is_same && !has_progressed(before, streak, work) ? before.same_error + 1 : 1;
    }
    if (is_same && streak.rank == before.rank && !before.followed_from.empty()) {
        streak.followed_from = before.followed_from;
    } else if (is_same && !first.undecided && (is_error || before.on_this_node > 1) &&
               follows_the_rank(before, streak)) {
        streak.followed_from = before.node;
    }
    if (!streak.node.empty() && streak.followed_from.empty()) {
        streak.on_this_node = streak.node == before.node ? before.on_this_node + 1 : 1;
    }
    return streak;
}

}  // namespace ddl::core
