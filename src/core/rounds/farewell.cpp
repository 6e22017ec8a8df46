#include "core/rounds/farewell.hpp"

#include <algorithm>
#include <utility>

#include "core/deadline.hpp"
#include "core/rounds/large_job.hpp"
#include "core/rounds/restart_policy.hpp"

namespace ddl::core {

Farewell::Farewell(Job& job, wire::JobOver verdict, Duration patience)
    : verdict_(std::move(verdict)),
      for_others_(verdict_to_tell(job.settings.terms, verdict_)),
      leave_by_(job.now + job.settings.farewell_timeout),
      come_by_(job.now + patience) {
    for (const auto& [id, peer] : job.roster) {
        if (verdict_.exit_code == 0 && peer.member && peer.hello) {
            commands_run_.insert(peer.hello->terms.command_digest);
        }
    }
    for (const auto& [id, peer] : job.roster) {
        tell(job, id);
    }
    for (const PeerId id : job.leavers) {
        job.send(id, for_others_);
    }
}

void Farewell::tell(Job& job, PeerId id) const {
    const std::optional<wire::Hello>& hello = job.roster.at(id).hello;
    if (commands_run_.empty() || (hello && commands_run_.contains(hello->terms.command_digest))) {
        job.send(id, id == PeerId::kLocal ? verdict_ : for_others_);
    } else if (hello) {  // A peer without a hello gets the verdict later, once its hello names its command.
        wire::JobOver undone = launcher_verdict(
            kExitUsage, "the job has ended without " + hello->node.name +
                            ", and that node's command was not run anywhere; try a larger --nnodes, or "
                            "--standalone for a separate job on each node");
        undone.restart_count = verdict_.restart_count;
        if (id != PeerId::kLocal) {
            job.say(Severity::kWarning, undone.why);
        }
        job.send(id, std::move(undone));
    }
}

void Farewell::proceed(Job& job, bool some_are_on_their_way) {
    if (take_if_due(leave_by_, job.now)) {
        for (const PeerId id : job.roster.remote()) {
            const Peer peer = job.roster.remove(id);
            job.say(Severity::kWarning, "node " + (peer.hello ? peer.node().name : peer.address) +
                                            " did not exit in time; ending the job without waiting for it");
            job.emit(DropPeer{id});
        }
    }
    if (!some_are_on_their_way || come_by_ <= job.now) {
        come_by_.reset();
    }
    const bool deserted = std::all_of(job.roster.begin(), job.roster.end(),
                                      [](const auto& entry) { return entry.first == PeerId::kLocal; });
    static_cast<void>(take_if_due(answer_calls_until_, job.now));
    if (deserted && !come_by_ && !answer_calls_until_ && !std::exchange(ended_, true)) {
        leave_by_.reset();
        job.emit(CoordinationEnded{});
    }
}

void Farewell::extend(const Job& job) {
    if (leave_by_) {
        leave_by_ = job.now + job.settings.farewell_timeout;
    }
}

void Farewell::await_calls(const Job& job) {
    answer_calls_until_ = job.now + job.settings.terms.lease;
}

std::optional<Instant> Farewell::next_deadline() const {
    return earliest({leave_by_, come_by_, answer_calls_until_});
}

}  // namespace ddl::core
