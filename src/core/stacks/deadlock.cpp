#include "core/stacks/deadlock.hpp"

#include <algorithm>
#include <csignal>
#include <iterator>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "base/cpu_list.hpp"
#include "base/text.hpp"
#include "core/agent/last_words.hpp"
#include "core/hangs/ras_report.hpp"
#include "core/rounds/first_cause.hpp"
#include "core/stacks/awaited.hpp"
#include "core/stacks/threads.hpp"
#include "core/stacks/waits.hpp"

namespace ddl::core {
namespace {

bool gave_up(const wire::Death& death) {
    if (death.kind != wire::DeathKind::kHung) {
        return only_survived(death);  // false for a rank that was killed, whatever it had printed
    }
    const Words words = last_words(death).kind;
    return words == Words::kTimedOut || words == Words::kPeerLost;
}

bool lost_its_connection(const wire::Death& death) {
    return has_lost_a_peer(death) && only_survived(death);
}

// The rank has missed its own limit, perhaps only because it waited for another rank.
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
    const std::string lines =
        death.message + "\n" + join(death.stderr_tail, "\n") + "\n" + join(death.stdout_tail, "\n");
    constexpr std::string_view kFile = "File \"";
    constexpr std::string_view kFunction = ", in ";
    // A later traceback shows where the program has wrapped the error, in a function that all ranks may be in.
    const std::string_view text = std::string_view(lines).substr(0, lines.rfind(last_words(death).error));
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

// A rank waits if it is in one of the `places` where others gave up, or in a call that is known to wait.
bool waits_for_others(const wire::Frames& frames, const std::set<wire::Frame>& places) {
    const bool is_with_others = std::ranges::any_of(frames, [&](const wire::Frame& frame) {
        wire::Frame place = place_in_traceback(frame);
        const bool is_in_function = places.contains(place) && (frame.function != "<module>" || &frame == frames.data());
        place.line = frame.line;
        return !frame.file.empty() && (is_in_function || places.contains(place));
    });
    return is_with_others || wait_in(frames) != Wait::kNone;
}

// Line numbers are left out, because ranks that poll in the same loop are seen on different lines.
std::string place_of(wire::Frames frames) {
    for (wire::Frame& frame : frames) {
        frame.line = 0;
    }
    return wire::stack_text({std::move(frames)});
}

// `traces` has one thread of each rank. A rank's death tells more than its stack, which may show only its clean-up.
Awaited awaited_in_round(const std::vector<wire::Death>& deaths, const std::vector<wire::Trace>& traces) {
    std::vector<RankEvidence> ranks;
    std::set<int> ended;
    std::set<wire::Frame> waits;
    for (const wire::Death& death : deaths) {
        if (gave_up(death)) {
            ranks.push_back({death.rank, RankActivity::kWaits});
            ended.insert(death.rank);
            waits.insert(last_words(death).is_logged ? wire::Frame() : where_it_gave_up(death));
        } else if (left_early(death)) {
            ranks.push_back({death.rank, RankActivity::kExited});
            ended.insert(death.rank);
        }
    }
    const auto of_job = std::ranges::find_if(traces, [](const wire::Trace& trace) { return trace.ranks.empty(); });
    const wire::Trace nccl = of_job == traces.end() ? wire::Trace() : *of_job;
    for (const wire::Trace& trace : traces) {
        const wire::Frames& frames = trace.stack.frames;
        const RankActivity activity = waits_for_others(frames, waits) ? RankActivity::kWaits
                                      : shows_program(frames)         ? RankActivity::kElsewhere
                                                                      : RankActivity::kUnknown;
        const std::string place = digest(place_of(frames));
        for (const int rank : trace.ranks) {
            if (!ended.contains(rank)) {
                ranks.push_back({rank, activity, place, std::ranges::count(nccl.behind, rank) > 0});
            }
        }
    }
    return awaited_ranks(ranks, finds_nobody_behind(nccl.text));
}

// Where the first of `ranks` was, with the ranks that were there too.
std::string whereabouts(const std::vector<int>& ranks, const std::vector<wire::Trace>& traces) {
    for (const wire::Trace& trace : traces) {
        if (std::ranges::binary_search(trace.ranks, ranks.front())) {
            std::vector<int> there;
            std::ranges::set_intersection(ranks, trace.ranks, std::back_inserter(there));
            return (there.size() == 1 ? "" : "ranks " + cpu_list_text(there) + " were in ") +
                   call_chain(trace.stack.frames);
        }
    }
    return "";
}

}  // namespace

bool fell_silent(const wire::Death& death) {
    return death.kind == wire::DeathKind::kHung && death.rank < 0;
}

std::optional<wire::Death> stuck_rank(const std::vector<wire::Death>& deaths, const std::vector<wire::Trace>& traces,
                                      std::vector<int>* others) {
    // A rank that times out closes its connections first, so a peer may report their loss sooner.
    const bool all_lost_a_peer = std::ranges::all_of(deaths, lost_its_connection);
    const auto first = std::ranges::find_if(deaths, [all_lost_a_peer](const wire::Death& death) {
        return all_lost_a_peer || (!left_early(death) && !lost_its_connection(death));
    });
    if (first == deaths.end() || (!fell_silent(*first) && !is_overdue(*first) && !gave_up(*first))) {
        return std::nullopt;
    }
    const std::vector<wire::Trace> chosen = one_thread_per_rank(traces);
    Awaited awaited = awaited_in_round(deaths, chosen);
    if (!awaited.is_certain && awaited.ranks.size() != 1) {
        return std::nullopt;
    }
    if (!awaited.is_certain && awaited.ranks.front() == first->rank) {
        return std::nullopt;  // a hint neither adds to the limit that this rank has missed, nor weakens it
    }
    // Of the awaited ranks, those that have exited or missed a limit are preferred: the rest may merely be at work.
    std::map<int, const wire::Death*> reported;
    for (const wire::Death& death : deaths) {
        if ((is_overdue(death) || left_early(death)) && std::ranges::binary_search(awaited.ranks, death.rank)) {
            reported[death.rank] = &death;
        }
    }
    std::erase_if(awaited.ranks, [&reported](int rank) { return !reported.empty() && !reported.contains(rank); });
    if (others != nullptr) {
        others->assign(awaited.ranks.begin() + 1, awaited.ranks.end());
    }
    if (!reported.empty()) {
        wire::Death death = *reported.begin()->second;
        death.undecided = !awaited.is_certain;
        return death;
    }
    wire::Death stuck;
    stuck.kind = wire::DeathKind::kHung;
    stuck.rank = awaited.ranks.front();
    stuck.status = SIGABRT;
    stuck.told_to_end = true;
    stuck.ran_on = all_lost_a_peer;
    stuck.undecided = all_lost_a_peer || !awaited.is_certain;
    stuck.age = first->age;
    stuck.message = whereabouts(awaited.ranks, chosen);
    return stuck;
}

}  // namespace ddl::core
