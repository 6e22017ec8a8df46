#include "core/stacks/deadlock.hpp"

#include <algorithm>
#include <csignal>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "base/cpu_list.hpp"
#include "base/text.hpp"
#include "core/agent/last_words.hpp"
#include "core/rounds/first_cause.hpp"
#include "core/stacks/threads.hpp"
#include "core/stacks/traces.hpp"
#include "core/stacks/waits.hpp"

namespace ddl::core {
namespace {

bool gave_up(const wire::Death& death) {
    const Words words = last_words(death).kind;
    return words == Words::kTimedOut || words == Words::kPeerLost;
}

// A rank that was over its own limit; all that wait for another one are.
bool is_overdue(const wire::Death& death) {
    return death.kind == wire::DeathKind::kHung && death.rank >= 0 && death.status != SIGSTOP;
}

// As much of a frame as a traceback and a stack have in common.
wire::Frame place_in_traceback(const wire::Frame& frame) {
    return {std::string(bare_function(frame)), "", frame.file.substr(frame.file.rfind('/') + 1)};
}

// Where its traceback ends: '  File "/x/ring.py", line 7, in reduce'. The line is kept if native code has raised the
// error there, as in loss.item(). A `raise` may stand anywhere in the function that waits.
wire::Frame where_it_gave_up(const wire::Death& death) {
    std::string lines = death.message;
    for (const std::string& line : death.stderr_tail) {
        lines += "\n" + line;
    }
    constexpr std::string_view kFile = "File \"";
    constexpr std::string_view kFunction = ", in ";
    const std::string_view text = lines;
    const std::size_t begin = text.rfind(kFile);
    if (begin == std::string_view::npos) {
        return {};
    }
    const std::string_view line = text.substr(begin, text.find('\n', begin) - begin);
    const std::string_view path = line.substr(kFile.size(), line.find('"', kFile.size()) - kFile.size());
    const std::size_t function = line.rfind(kFunction);
    if (function == std::string_view::npos) {
        return {};
    }
    wire::Frame place =
        place_in_traceback({std::string(line.substr(function + kFunction.size())), "", std::string(path)});
    const std::string_view source = text.substr(begin + line.size());
    if (source.starts_with("\n    ") &&
        source.substr(0, source.find('\n', 1)).find("raise ") == std::string_view::npos) {
        const std::string_view before = line.substr(0, function);
        place.line = parse_integer(before.substr(before.rfind(' ') + 1)).value_or(0);
    }
    return place;
}

struct GivenUp {
    std::set<int> ranks;
    std::set<wire::Frame> places;
};

GivenUp who_gave_up(const std::vector<wire::Death>& deaths) {
    GivenUp given_up;
    for (const wire::Death& death : deaths) {
        if (gave_up(death)) {
            given_up.ranks.insert(death.rank);
            given_up.places.insert(last_words(death).is_logged ? wire::Frame() : where_it_gave_up(death));
        }
    }
    return given_up;
}

// Where others have given up, or in a call that is known to end only when all ranks have come.
bool waits_for_others(const wire::Frames& frames, const std::set<wire::Frame>& places) {
    const bool is_with_others = std::ranges::any_of(frames, [&](const wire::Frame& frame) {
        wire::Frame place = place_in_traceback(frame);
        const bool is_in_function = places.contains(place) && (frame.function != "<module>" || &frame == frames.data());
        place.line = frame.line;
        return !frame.file.empty() && (is_in_function || places.contains(place));
    });
    return is_with_others || wait_in(frames) != Wait::kNone;
}

// Without the numbers of lines: ranks that wait for the same do it in a loop.
wire::Frames place_of(wire::Frames frames) {
    for (wire::Frame& frame : frames) {
        frame.line = 0;
    }
    return without_directories(std::move(frames));
}

// Ranks that have not given up.
struct Places {
    std::size_t waiting = 0;
    std::vector<wire::Trace> elsewhere;  // the fewest first
};

Places places_of(const GivenUp& given_up, const std::vector<wire::Trace>& traces) {
    Places places;
    std::map<wire::Frames, std::size_t> known;  // of places.elsewhere
    for (wire::Trace trace : traces) {
        std::erase_if(trace.ranks, [&given_up](int rank) { return given_up.ranks.contains(rank); });
        if (waits_for_others(trace.stack.frames, given_up.places)) {
            places.waiting += trace.ranks.size();
        } else if (!trace.ranks.empty()) {
            const auto [same, is_new] = known.try_emplace(place_of(trace.stack.frames), places.elsewhere.size());
            is_new ? places.elsewhere.push_back(std::move(trace))
                   : add_ranks(places.elsewhere[same->second], trace.ranks);
        }
    }
    std::stable_sort(places.elsewhere.begin(), places.elsewhere.end(),
                     [](const wire::Trace& a, const wire::Trace& b) { return a.ranks.size() < b.ranks.size(); });
    return places;
}

// The trace of those that are somewhere else than most.
const wire::Trace* odd_one(const Places& places, std::size_t given_up) {
    const std::vector<wire::Trace>& elsewhere = places.elsewhere;
    if (elsewhere.empty() || (elsewhere.size() > 1 && elsewhere[0].ranks.size() == elsewhere[1].ranks.size())) {
        return nullptr;
    }
    std::size_t others = places.waiting + given_up;
    for (auto other = elsewhere.begin() + 1; other != elsewhere.end(); ++other) {
        others += other->ranks.size();
    }
    return elsewhere[0].ranks.size() > others ? nullptr : &elsewhere[0];
}

// Not merely what /proc tells.
bool shows_code(const wire::Trace& trace) {
    return std::ranges::any_of(trace.stack.frames,
                               [](const wire::Frame& frame) { return !frame.module.empty() || !frame.file.empty(); });
}

// A wait for a GPU in loss.item(), or on a program's own socket, has no frame that is known. It shows as all other
// ranks standing in one function.
bool some_wait(const Places& places) {
    return places.waiting > 0 || (places.elsewhere.size() == 2 && shows_code(places.elsewhere.back()));
}

// Such a wait can also overrun its section. That one rank is stuck is likelier than that all but one are.
bool all_others_are_in_one_place(const Places& places) {
    const wire::Trace& odd = places.elsewhere.front();
    return places.waiting == 0 && some_wait(places) && odd.ranks.size() == 1 && shows_code(odd);
}

// NCCL's counts decide where stacks do not. A rank that waits may be behind only because it waits for another.
std::optional<wire::Trace> rank_behind(const std::vector<wire::Trace>& traces, const GivenUp& given_up) {
    const auto of_nccl = std::ranges::find_if(traces, [](const wire::Trace& trace) { return trace.ranks.empty(); });
    std::vector<wire::Trace> waiting;
    std::vector<wire::Trace> elsewhere;
    for (const wire::Trace& trace : traces) {
        for (const int rank : of_nccl == traces.end() ? std::vector<int>() : of_nccl->behind) {
            if (std::ranges::binary_search(trace.ranks, rank) && !given_up.ranks.contains(rank)) {
                (waits_for_others(trace.stack.frames, given_up.places) ? waiting : elsewhere)
                    .push_back({{rank}, trace.stack});
            }
        }
    }
    const std::vector<wire::Trace>& suspects = elsewhere.empty() ? waiting : elsewhere;
    return suspects.size() == 1 ? std::optional(suspects.front()) : std::nullopt;
}

}  // namespace

bool fell_silent(const wire::Death& death) {
    return death.kind == wire::DeathKind::kHung && death.rank < 0;
}

std::optional<wire::Death> stuck_rank(const std::vector<wire::Death>& deaths, const std::vector<wire::Trace>& traces,
                                      std::vector<int>* others) {
    // A rank that times out closes its connections first, so a peer may report their loss sooner.
    const bool all_lost_a_peer = std::ranges::all_of(
        deaths, [](const wire::Death& death) { return has_lost_a_peer(death) && only_survived(death); });
    const auto first = std::ranges::find_if(deaths, [all_lost_a_peer](const wire::Death& death) {
        return all_lost_a_peer || (!left_early(death) && !(has_lost_a_peer(death) && only_survived(death)));
    });
    if (first == deaths.end() || (!fell_silent(*first) && !is_overdue(*first) && !gave_up(*first))) {
        return std::nullopt;
    }
    const GivenUp given_up = who_gave_up(deaths);
    const std::vector<wire::Trace> chosen = one_thread_per_rank(traces);
    const Places places = places_of(given_up, chosen);
    const std::optional<wire::Trace> behind = rank_behind(chosen, given_up);
    const wire::Trace* odd = odd_one(places, given_up.ranks.size());
    // That some library's frames wait says more than NCCL's counts; that one stack differs says less.
    const bool goes_by_nccl =
        behind && !all_lost_a_peer && (odd == nullptr || places.waiting == 0 || odd->ranks.size() > 1);
    odd = goes_by_nccl ? &*behind : odd;
    if (odd == nullptr || (!goes_by_nccl && fell_silent(*first) && !some_wait(places))) {
        return std::nullopt;
    }
    const int rank = odd->ranks.front();
    if (others != nullptr) {
        others->assign(odd->ranks.begin() + 1, odd->ranks.end());
    }
    const auto known = std::find_if(deaths.begin(), deaths.end(), [rank](const wire::Death& death) {
        return is_overdue(death) && death.rank == rank;
    });
    if (known != deaths.end()) {
        return *known;
    }
    const bool others_may_be_stuck =
        !goes_by_nccl && std::any_of(places.elsewhere.begin() + 1, places.elsewhere.end(), [&](const auto& other) {
            return std::any_of(deaths.begin(), deaths.end(), [&other](const wire::Death& death) {
                return is_overdue(death) && std::binary_search(other.ranks.begin(), other.ranks.end(), death.rank);
            });
        });
    if (others_may_be_stuck && !all_others_are_in_one_place(places)) {
        return std::nullopt;
    }
    wire::Death stuck;
    stuck.kind = wire::DeathKind::kHung;
    stuck.rank = rank;
    stuck.status = SIGABRT;
    stuck.told_to_end = true;
    stuck.ran_on = stuck.undecided = all_lost_a_peer;
    stuck.age = first->age;
    stuck.message = (odd->ranks.size() == 1 ? "" : "ranks " + cpu_list_text(odd->ranks) + " were in ") +
                    call_chain(odd->stack.frames);
    return stuck;
}

// A rank that alone is over its limit, and not in a wait, is evidence enough.
bool is_undecided(const std::vector<wire::Death>& deaths, const std::vector<wire::Trace>& traces) {
    const wire::Death& first = deaths.front();
    if (!is_overdue(first)) {
        return fell_silent(first) || only_survived(first);
    }
    const auto shows_its_wait = [&first](const wire::Trace& trace) {
        return std::ranges::binary_search(trace.ranks, first.rank) && wait_in(trace.stack.frames) != Wait::kNone;
    };
    return std::ranges::any_of(one_thread_per_rank(traces), shows_its_wait) ||
           std::ranges::any_of(deaths,
                               [&first](const auto& other) { return is_overdue(other) && other.node != first.node; });
}

}  // namespace ddl::core
