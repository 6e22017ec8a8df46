#include "core/rounds/first_cause.hpp"

#include <algorithm>
#include <array>
#include <csignal>
#include <optional>
#include <set>
#include <utility>

#include "core/agent/last_words.hpp"

namespace ddl::core {
namespace {

using TimesByNode = std::set<std::pair<std::string, Instant>>;

TimesByNode deaths_of_workers(const std::vector<DatedDeath>& deaths) {
    TimesByNode times;
    for (const auto& [death, at] : deaths) {
        if (death.kind != wire::DeathKind::kNodeLost) {
            times.emplace(death.node, at);
        }
    }
    return times;
}

Instant loss_began(const DatedDeath& loss, const TimesByNode& reported) {
    const auto last = std::make_reverse_iterator(reported.upper_bound({loss.death.node, loss.at}));
    const Instant began = loss.at - kLossLag;
    return last != reported.rend() && last->first == loss.death.node ? std::max(began, last->second) : began;
}

bool hangs(const wire::Death& death) {
    return death.kind == wire::DeathKind::kHung;
}

bool was_stopped(const wire::Death& death) {
    return hangs(death) && death.status == SIGSTOP;
}

// Who waits for a process that was stopped hangs because of it, whichever section began earlier.
Instant last_stop(const std::vector<DatedDeath>& deaths) {
    Instant last{};
    for (const DatedDeath& dated : deaths) {
        if (was_stopped(dated.death)) {
            last = std::max(last, dated.at + Duration(1));
        }
    }
    return last;
}

// Deaths that no program chooses as its answer to a peer's death.
bool is_sudden(const wire::Death& death) {
    constexpr std::array kSudden = {SIGKILL, SIGSEGV, SIGBUS, SIGILL, SIGFPE};
    return death.kind == wire::DeathKind::kOutOfMemory ||
           (death.kind == wire::DeathKind::kSignalled && !death.told_to_end &&
            std::find(kSudden.begin(), kSudden.end(), death.status) != kSudden.end());
}

// Whoever was killed has its signal to show for it, whatever it had said before. But PyTorch may crash while it tears
// down a collective that it has logged as failed.
Words answer_to_others(const wire::Death& death) {
    const bool is_signalled = death.kind == wire::DeathKind::kSignalled;
    if (death.kind != wire::DeathKind::kExited && !is_signalled) {
        return Words::kOwnError;
    }
    const LastWords words = last_words(death);
    const bool may_answer = !is_signalled || death.told_to_end || death.status == SIGABRT ||
                            (death.status != SIGKILL && (words.is_logged || words.kind == Words::kTimedOut));
    return may_answer ? words.kind : Words::kOwnError;
}

// An error file is only written for an error that ends the process.
bool may_have_gone_on(const wire::Death& death) {
    return death.told_to_end && death.message.empty();
}

enum class Place : std::uint8_t { kCause, kPeerMemory, kOldTraceback, kLeftEarly, kSurvivor };

struct Placed {
    DatedDeath dated;
    Place place = Place::kCause;
};

std::vector<Placed> placed(std::vector<DatedDeath> deaths) {
    std::vector<Placed> result;
    std::optional<Instant> certain;  // the first death that nobody else explains
    for (DatedDeath& dated : deaths) {
        const bool said_nothing = dated.death.message.empty();  // else it had failed, whatever its code
        const Place place = left_early(dated.death) && said_nothing               ? Place::kLeftEarly
                            : only_survived(dated.death)                          ? Place::kSurvivor
                            : answer_to_others(dated.death) == Words::kPeerMemory ? Place::kPeerMemory
                                                                                  : Place::kCause;
        if (place == Place::kCause && !hangs(dated.death) && !may_have_gone_on(dated.death)) {
            certain = std::min(certain.value_or(dated.at), dated.at);
        }
        result.push_back({std::move(dated), place});
    }
    for (Placed& one : result) {
        const Duration slowest = one.dated.death.ran_on ? kSlowestTidying : kSlowestExit;
        if (one.place == Place::kCause && may_have_gone_on(one.dated.death) && certain &&
            one.dated.at < *certain - slowest) {
            one.place = Place::kOldTraceback;
        }
    }
    return result;
}

void keep_one_that_left(std::vector<wire::Death>& order) {
    if (!order.empty()) {
        order.erase(std::remove_if(order.begin() + 1, order.end(), left_early), order.end());
    }
}

}  // namespace

std::vector<wire::Death> in_causal_order(std::vector<DatedDeath> deaths) {
    const TimesByNode reported = deaths_of_workers(deaths);
    const Instant stopped_at = last_stop(deaths);
    for (DatedDeath& dated : deaths) {
        if (dated.death.kind == wire::DeathKind::kNodeLost) {
            dated.at = loss_began(dated, reported);
        } else if (is_sudden(dated.death)) {
            dated.at -= kSuddenDeathLag;
        } else if (hangs(dated.death) && !was_stopped(dated.death)) {
            dated.at = std::max(dated.at, stopped_at);
        }
    }
    std::vector<Placed> order = placed(std::move(deaths));
    std::stable_sort(order.begin(), order.end(), [](const Placed& a, const Placed& b) {
        return std::pair(a.place, a.dated.at) < std::pair(b.place, b.dated.at);
    });
    std::vector<wire::Death> result;
    for (Placed& one : order) {
        result.push_back(std::move(one.dated.death));
        if (one.place == Place::kSurvivor) {  // the cause came before, though its last word may be later
            result.front().age = std::max(result.front().age, result.back().age);
        }
    }
    keep_one_that_left(result);
    return result;
}

bool only_survived(const wire::Death& death) {
    const Words words = answer_to_others(death);
    return words == Words::kPeerLost || words == Words::kTimedOut;
}

bool has_lost_a_peer(const wire::Death& death) {
    const Words words = answer_to_others(death);
    return words == Words::kPeerLost || words == Words::kPeerMemory;
}

bool left_early(const wire::Death& death) {
    return death.kind == wire::DeathKind::kExited && death.status == 0 && !death.told_to_end;
}

bool has_own_status(const wire::Death& death) {
    if (!death.told_to_end) {
        return !left_early(death);
    }
    // Handlers of the signal exit with 0, or as a shell would.
    constexpr int kBySignal = 128;
    return death.kind == wire::DeathKind::kExited && death.status != 0 && death.status != kBySignal + SIGTERM &&
           death.status != kBySignal + SIGINT;
}

}  // namespace ddl::core
