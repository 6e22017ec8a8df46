#include "core/rounds/round_silence.hpp"

#include <algorithm>
#include <csignal>
#include <utility>

#include "base/text.hpp"
#include "core/deadline.hpp"

namespace ddl::core {

// Most jobs write on one rank only, so it counts for how long all nodes were silent at the same time. A node that has
// written since is known by its report growing old.
std::optional<wire::Death> RoundSilence::on_silent(const Job& job, PeerId id, Duration lasted) {
    if (silent_.empty()) {
        for (const PeerId member : job.roster.members()) {
            note_span(member, {opened_at_, opened_at_});
        }
    }
    note_span(id, {job.now - std::clamp(lasted, Duration::zero(), job.now - opened_at_), job.now});
    const Span common = common_span(job);
    const Duration limit = job.settings.terms.hang_timeout;
    if (limit <= Duration::zero() || common.until - common.since < limit) {
        return std::nullopt;
    }
    wire::Death hang;  // of no rank: it is not known who is to blame
    hang.kind = wire::DeathKind::kHung;
    hang.status = SIGABRT;
    hang.message = "no worker printed anything for the --hang-timeout of " + decimal(seconds(limit)) + " s";
    return hang;
}

void RoundSilence::note_span(PeerId id, Span span) {
    const Span before = std::exchange(silent_[id], span);
    beginnings_.erase({before.since, id});
    beginnings_.emplace(span.since, id);
    ends_.erase({before.until, id});
    ends_.emplace(span.until, id);
}

// From the last beginning to the first end, of the nodes that still work.
RoundSilence::Span RoundSilence::common_span(const Job& job) {
    const auto works = [&job](PeerId id) {
        return job.roster.contains(id) && job.roster.at(id).is_working();
    };
    while (!beginnings_.empty() && !works(beginnings_.rbegin()->second)) {
        beginnings_.erase(std::prev(beginnings_.end()));
    }
    while (!ends_.empty() && !works(ends_.begin()->second)) {
        ends_.erase(ends_.begin());
    }
    return ends_.empty() ? Span{} : Span{beginnings_.rbegin()->first, ends_.begin()->first};
}

// Where all nodes write they fall silent together, and one line names them.
void RoundSilence::on_quiet(Job& job, PeerId id, const wire::Quiet& quiet) {
    constexpr Duration kOthersFallSilent = std::chrono::seconds(2);
    if (!quiet.over) {
        if (quiet_.empty()) {
            quiet_since_ = job.now - quiet.lasted;
            usual_pause_ = std::max<Duration>(quiet.usual, std::chrono::seconds(1));
            say_at_ = job.now + (job.roster.members().size() > 1 ? kOthersFallSilent : Duration::zero());
        }
        quiet_.insert(id);
    } else if (quiet_.erase(id) > 0 && quiet_.empty()) {
        const bool was_said = !std::exchange(say_at_, std::nullopt);
        if (was_said) {
            job.notify_all("worker output resumed after " + whole_seconds(job.now - quiet_since_));
        }
    }
}

void RoundSilence::on_time(Job& job) {
    if (!take_if_due(say_at_, job.now)) {
        return;
    }
    std::erase_if(quiet_, [&job](PeerId id) { return !job.roster.contains(id); });
    if (!quiet_.empty()) {
        job.notify_all("no output from " + job.names_of({quiet_.begin(), quiet_.end()}) + " for " +
                           whole_seconds(job.now - quiet_since_) + "; the longest earlier pause was " +
                           whole_seconds(usual_pause_),
                       true);
    }
}

}  // namespace ddl::core
