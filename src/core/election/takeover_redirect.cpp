// Where the coordinator is: what this agent tells others, and whom of two it believes.

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/election/takeover.hpp"

namespace ddl::core {
namespace {

constexpr auto kEndNoticed = std::chrono::seconds(1);  // by everybody else, after the end of the leader's process
constexpr auto kFollowLimit = std::chrono::seconds(2);

bool was_elected(Term term) {
    return term % 2 == 0 && term > 0;
}

}  // namespace

bool Takeover::same_job(const wire::JobTerms& theirs) const {
    const wire::JobTerms& ours = settings_.terms;
    const bool same_id = theirs.job_id == ours.job_id || (!theirs.job_id_typed && !ours.job_id_typed);
    return same_id && theirs.min_nodes == ours.min_nodes && theirs.max_nodes == ours.max_nodes &&
           theirs.command_digest == ours.command_digest;
}

void Takeover::note_elected(Term term, const wire::Contact& leader) {
    if (was_elected(term) && term >= last_elected_in_) {
        last_elected_in_ = term;
        last_elected_ = leader;
    }
}

void Takeover::redirected(const wire::Redirect& redirect) {
    const wire::Contact& leader = redirect.leader;
    const wire::Contact self = own_contact();
    const bool own =
        leader.incarnation == self.incarnation || (leader.address == self.address && leader.port == self.port);
    // Others notice the end of that leader a moment later.
    const bool ended = ended_ && ended_->address == leader.address && ended_->port == leader.port &&
                       redirect.term <= term_ && now_ < ended_at_ + kEndNoticed;
    if (own || ended || !same_job(redirect.terms)) {
        return;
    }
    seen_ = std::max(seen_, redirect.term);
    note_elected(redirect.term, leader);
    switch (state_) {
        case State::kLeading:
            if (yields_to(redirect)) {
                effects_.emplace_back(StepDown{redirect});
                effects_.emplace_back(HangUp{});
                calls_.clear();
                up_.clear();
                follow(redirect);
            }
            break;
        case State::kFollowing:
            if ((redirect.term > term_ && (redirect.opened || was_elected(redirect.term))) || wins_the_tie(redirect)) {
                follow(redirect);
            }
            break;
        case State::kSearching:
            if (!leader_ || redirect.term > term_) {
                follow(redirect);
            }
            break;
    }
}

// Of two that lead the later goes on. But an owner of the endpoint that has come back was not elected, whatever its
// term: as long as it has opened no round, it gives way to whoever has, and nobody who has gives way to it.
bool Takeover::yields_to(const wire::Redirect& redirect) const {
    if (redirect.term > term_) {
        return redirect.opened || !opened_ || was_elected(redirect.term);
    }
    return (redirect.opened && !opened_ && !was_elected(term_)) || wins_the_tie(redirect);
}

// Two jobs that began apart (the endpoint's owner had forgotten the first) may have elected somebody in the same term.
// The one whose round runs goes on, else the one that the later round has led to; then the names decide, which is the
// same for everybody. Who follows one of them may not know whether it has opened a round.
bool Takeover::wins_the_tie(const wire::Redirect& theirs) const {
    if (!leader_ || theirs.term != term_ || !was_elected(term_) || theirs.leader.incarnation == leader_->incarnation) {
        return false;
    }
    const wire::Redirect ours = redirect();
    if (state_ == State::kFollowing && ours.last.counter == 0) {
        return theirs.opened && theirs.leader.incarnation > leader_->incarnation;
    }
    return std::tie(theirs.opened, theirs.last, theirs.leader.incarnation) >
           std::tie(ours.opened, ours.last, ours.leader.incarnation);
}

// Nodes that have come before it found nobody but each other, and wait at the other endpoints.
void Takeover::on(const OwnerBegins& /*event*/) {
    for (const wire::Contact& endpoint : settings_.endpoints) {
        if (endpoint.address != settings_.endpoints.front().address) {
            calls_.insert(endpoint.incarnation);
            effects_.emplace_back(Call{endpoint});
        }
    }
}

void Takeover::on(const LeavingJob& /*event*/) {
    leaving_ = true;
    candidacy_ = 0;
    campaign_at_.reset();
}

void Takeover::on(const LeadsIn& event) {
    if (state_ != State::kLeading) {
        return;
    }
    term_ = event.term;
    const bool first_round = event.opened && !opened_;
    opened_ = event.opened;
    for (const std::string& voter : up_) {
        effects_.emplace_back(SayTo{voter, redirect()});
    }
    if (first_round && !calls_.empty()) {
        hang_up_on_voters();
    }
}

void Takeover::follow(const wire::Redirect& redirect) {
    state_ = State::kSearching;
    term_ = std::max(term_, redirect.term);
    followed_ = std::max(followed_, redirect.term);
    leader_ = redirect.leader;
    candidacy_ = 0;
    follow_until_ = now_ + kFollowLimit;
    plan_campaign(*follow_until_);
    if (redirect.term > 0 || latest().counter > 0) {  // else this is how the job begins
        say(Severity::kInfo, "node " + redirect.leader.name + " (" + redirect.leader.address + ") coordinates now");
    }
    awaited_ = redirect.last;
    effects_.emplace_back(Follow{redirect.term, redirect.leader, redirect.opened, awaited_});
}

// The leader that was pointed out does not answer.
void Takeover::look_elsewhere() {
    follow_until_.reset();
    leader_.reset();
    effects_.emplace_back(LookElsewhere{});
    for (const std::string& voter : up_) {
        effects_.emplace_back(SayTo{voter, wire::Seek{settings_.terms.job_id, settings_.self.incarnation}});
    }
}

void Takeover::tell_leader_to_all() {
    if (!leader_) {
        return;
    }
    for (const std::string& voter : up_) {
        effects_.emplace_back(SayTo{voter, redirect()});
    }
    for (const auto& [caller, request] : std::exchange(waiting_, {})) {
        seekers_.insert(caller);
    }
    for (const PeerId caller : seekers_) {
        effects_.emplace_back(Reply{caller, redirect()});
    }
}

// Whom a leader awaits it alone knows; others pass on what it has said.
wire::Redirect Takeover::redirect() const {
    if (state_ == State::kLeading) {
        const bool awaits = was_elected(term_) && !opened_;
        return {settings_.terms, term_, opened_, *leader_, awaits ? latest() : Generation{}};
    }
    const bool opened = config_.generation.term == term_;
    return {settings_.terms, term_, opened, *leader_, opened ? Generation{} : awaited_};
}

}  // namespace ddl::core
