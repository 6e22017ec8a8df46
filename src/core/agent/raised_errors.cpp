#include "core/agent/raised_errors.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "core/agent/last_words.hpp"
#include "core/deadline.hpp"
#include "core/rounds/first_cause.hpp"

namespace ddl::core {

void RaisedErrors::on_raised(int local_rank, const wire::Raised& raised, Instant now) {
    forget(local_rank);
    const std::string text(trim(printable(raised.error, "\n\t")));
    const Words words = last_words(text, {}).kind;
    const Origin by_words = words == Words::kPeerLost || words == Words::kTimedOut ? Origin::kPeer : Origin::kUnknown;
    entries_.push_back({local_rank, text, now, raised.own ? Origin::kOwn : by_words});
}

void RaisedErrors::forget(int local_rank) {
    std::erase_if(entries_, [local_rank](const Entry& entry) { return entry.local_rank == local_rank; });
}

void RaisedErrors::on_caught(int local_rank) {
    std::erase_if(entries_,
                  [local_rank](const Entry& entry) { return entry.local_rank == local_rank && entry.passed_on; });
}

void RaisedErrors::on_round_stopped() {
    cause_known_ = true;
}

void RaisedErrors::on_worker_ended(WorkerEnded& ended, Instant now) {
    const bool succeeded = !ended.stopped && !ended.signalled && ended.status == 0;
    const Words said = last_words(ended.message, ended.stderr_tail).kind;
    const bool lacks_text = said == Words::kNoError || ended.may_be_old;
    cause_known_ = cause_known_ || (!succeeded && said != Words::kPeerLost);
    for (const Entry& entry : entries_) {
        // If a worker lost a connection well before the round was stopped, the other end may not have been a rank at
        // all. The report of the worker's death must then show this exception.
        const bool unexplained = entry.origin == Origin::kPeer && ended.stopped && now - entry.at >= kLossLag;
        if (entry.local_rank == ended.local_rank && (entry.passed_on || unexplained) && !succeeded &&
            now - entry.at <= kSlowestExit) {
            ended.error_age = std::max(now - entry.at, ended.error_age.value_or(Duration::zero()));
            ended.ran_on = ended.may_be_old = false;
            if (lacks_text) {
                ended.message = entry.text;
            }
        }
    }
    forget(ended.local_rank);
}

std::optional<Instant> RaisedErrors::due_at(const Entry& entry) const {
    if (cause_known_ || entry.passed_on || entry.origin == Origin::kPeer) {
        return std::nullopt;
    }
    if (entry.origin == Origin::kOwn) {
        return entry.at;
    }
    const bool explained = std::any_of(entries_.begin(), entries_.end(), [&entry](const Entry& other) {
        return other.origin == Origin::kOwn || (other.origin == Origin::kUnknown && &other < &entry);
    });
    return explained ? std::nullopt
                     : std::optional(entry.at + (entry.text.empty() ? kWaitWithoutText : kWaitForOtherCause));
}

std::vector<int> RaisedErrors::take_due(Instant now) {
    std::vector<int> local_ranks;
    for (Entry& entry : entries_) {
        if (const std::optional<Instant> due = due_at(entry); due && *due <= now) {
            entry.passed_on = true;
            local_ranks.push_back(entry.local_rank);
        }
    }
    return local_ranks;
}

std::optional<Instant> RaisedErrors::next_deadline() const {
    std::optional<Instant> next;
    for (const Entry& entry : entries_) {
        next = earliest({next, due_at(entry)});
    }
    return next;
}

}  // namespace ddl::core
