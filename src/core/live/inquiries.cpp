#include "core/live/inquiries.hpp"

#include <algorithm>
#include <utility>

#include "core/deadline.hpp"
#include "core/hangs/hang_judge.hpp"
#include "core/hangs/places.hpp"
#include "core/stacks/diagnosis.hpp"

namespace ddl::core {
namespace {

// Combines the snapshot status of two nodes. It takes the newer snapshot, the lower step on disk and the longer write
// time. If either node has no step on disk, the result has none.
wire::SnapshotStatus snapshot_of_both(const wire::SnapshotStatus& one, const wire::SnapshotStatus& other) {
    wire::SnapshotStatus newer = other.age < one.age ? other : one;
    newer.disk_step = std::min(one.disk_step, other.disk_step);
    newer.write_time = std::max(one.write_time, other.write_time);
    return newer;
}

// Updates the description of a standstill from a fresh verdict, because the coordinator's last one may be minutes old.
void update_standstill(wire::Standstill& standstill, const HangVerdict& verdict) {
    const bool are_working = verdict.state == JobWork::kWorking;
    if (standstill.ranks.empty() || standstill.are_working != are_working) {
        standstill.ranks = verdict.ranks;
        standstill.have_exited = verdict.have_exited;
        standstill.are_working = are_working;
    }
}

// Limits the size of all stack traces together, because they share a connection with the leases and could delay them.
std::uint32_t stack_bytes_in(const wire::JobStatus& job) {
    constexpr int kAllStacksBytes = 2 << 20;
    constexpr int kStackBytes = 8192;
    return static_cast<std::uint32_t>(std::min(kStackBytes, kAllStacksBytes / std::max(job.world_size, 1)));
}

}  // namespace

// The time at risk is capped at this round's training time, because a loaded snapshot may be days old. Without a
// snapshot, the steps count from the round's first step, because the program may have resumed from its own checkpoint.
wire::WorkAtRisk work_at_risk(std::int64_t first_step, std::int64_t last_step, Duration trained_for,
                              const std::optional<wire::SnapshotStatus>& newest) {
    const std::int64_t kept_step = std::max<std::int64_t>(newest ? newest->step : first_step - 1, 0);
    return {std::max(last_step, kept_step) - kept_step, newest ? std::min(newest->age, trained_for) : trained_for};
}

Envelopes Inquiries::begin(Party asker, std::uint64_t id, const control::Request& request, Overview view, bool pass_on,
                           Instant now) {
    constexpr Duration kMaxWindow = std::chrono::seconds(60);
    if (open_.size() >= kMostOpen) {
        return {{asker, {control::Refusal{"the job has too many open requests; try again"}, id}}};
    }
    Open& open = open_[++last_id_];
    open.answer = {asker,
                   {control::Refusal{"the coordinator has not answered, but may still carry out the request"}, id}};
    open.until = now + std::chrono::seconds(pass_on ? 3 : 2);
    open.is_stop = std::holds_alternative<control::StopJob>(request.command);
    open.until += open.is_stop ? control::kWaitForStopConfirmations : std::chrono::seconds(0);
    Envelopes envelopes;
    if (const auto* wanted = std::get_if<control::GetStatus>(&request.command)) {
        open.stacks = wanted->stacks;
        // Allow 8 s more if stacks are wanted without sampling, because the nodes may run a debugger to get them.
        open.until += std::chrono::seconds(wanted->stacks && wanted->window <= Duration::zero() ? 8 : 0);
        if (wanted->window && !pass_on) {
            open.window = std::clamp(*wanted->window, Duration::zero(), kMaxWindow);
        }
        const control::ReportRanks report{open.window, wanted->stacks && !pass_on ? stack_bytes_in(view.status) : 0};
        envelopes = ask_nodes(open, std::move(view), report);
    }
    if (pass_on) {
        open.awaited[kRemoteCoordinator] = 0;
        envelopes.push_back({kRemoteCoordinator, {control::Request{request.command, request.by}, last_id_}});
    }
    return envelopes;
}

Envelopes Inquiries::begin_examination(Party asker, Overview view, control::ReportRanks report, Instant now) {
    Open& open = open_[++last_id_];
    open.answer.to = asker;
    open.until = now + std::chrono::seconds(report.inspects ? 10 : 4);
    open.stacks = true;
    report.stack_bytes = std::min(report.stack_bytes, stack_bytes_in(view.status));
    return ask_nodes(open, std::move(view), report);
}

Envelopes Inquiries::ask_nodes(Open& open, Overview view, const control::ReportRanks& report) const {
    open.answer.message.body = std::move(view.status);
    Envelopes envelopes;
    for (std::size_t i = 0; i < view.peers.size(); ++i) {
        const Party node{Party::Way::kPort, view.peers[i]};
        open.awaited[node] = i;
        envelopes.push_back({node, {report, last_id_}});
    }
    return envelopes;
}

Envelopes Inquiries::on_answer(Party from, control::Message answer) {
    const auto found = open_.find(answer.id);
    if (found == open_.end() || !found->second.awaited.contains(from)) {
        return {};
    }
    Open& open = found->second;
    const std::size_t place = open.awaited.extract(from).mapped();
    if (from == kRemoteCoordinator) {
        open.answer.message.body = std::move(answer.body);
        open.awaited.clear();
    } else if (auto* report = std::get_if<control::NodeReport>(&answer.body)) {
        auto& status = std::get<wire::JobStatus>(open.answer.message.body);
        wire::NodeStatus& node = status.nodes.at(place);
        node.answered = true;
        node.pid = report->pid;
        if (report->generation == status.generation) {  // Ignore ranks that belong to another round.
            node.logs = std::move(report->logs);
            node.ranks = std::move(report->ranks);
            status.store = report->store;
            if (report->written_step) {
                open.ranks_on_disk[*report->written_step] += report->written_ranks;
            }
            if (report->at_risk && std::ranges::any_of(node.ranks, &wire::RankStatus::is_alive)) {
                const auto [steps, time, disk_age] = status.at_risk.value_or(wire::WorkAtRisk());
                status.at_risk = {std::max(steps, report->at_risk->steps), std::max(time, report->at_risk->time),
                                  std::max(disk_age, report->at_risk->disk_age)};
            }
            if (report->snapshot) {
                status.snapshot = snapshot_of_both(status.snapshot.value_or(*report->snapshot), *report->snapshot);
            }
        }
    }
    return open.awaited.empty() ? Envelopes{conclude(std::move(open_.extract(found).mapped()))} : Envelopes{};
}

Envelope Inquiries::conclude(Open open) {
    if (!std::holds_alternative<wire::JobStatus>(open.answer.message.body)) {
        return std::move(open.answer);
    }
    auto& status = std::get<wire::JobStatus>(open.answer.message.body);
    for (const auto& [step, ranks] : open.ranks_on_disk) {
        if (status.snapshot && ranks == status.world_size) {
            status.snapshot->disk_step = step;
        }
    }
    choose_places(status);
    for (wire::NodeStatus& node : status.nodes) {
        for (wire::RankStatus& rank : node.ranks) {
            if (rank.activity && rank.activity->open_wait && !open.stacks) {
                rank.activity->open_wait->place = {};  // The text of the diagnosis would name it.
            }
        }
    }
    if (open.window) {
        status.diagnosis = diagnose(status, *open.window);
        if (status.standstill) {
            update_standstill(*status.standstill, judge_hang(status, kRecentWork));
        }
    }
    for (wire::NodeStatus& node : status.nodes) {
        for (wire::RankStatus& rank : node.ranks) {
            if (!rank.stdout_seen) {
                // Only stderr was observed. That was good enough for the diagnosis, but would mislead the user.
                rank.silent_for.reset();
            }
            if (rank.profile && !open.stacks) {
                rank.profile->places.clear();
            }
            if (rank.activity && !open.stacks) {
                rank.activity->place = {};
                rank.activity->threads.clear();
                rank.activity->error.clear();
            }
        }
    }
    return std::move(open.answer);
}

Envelopes Inquiries::on_time(Instant now) {
    Envelopes envelopes;
    for (auto one = open_.begin(); one != open_.end();) {
        if (one->second.until <= now) {
            envelopes.push_back(conclude(std::move(one->second)));
            one = open_.erase(one);
        } else {
            ++one;
        }
    }
    return envelopes;
}

bool Inquiries::has_open_stop() const {
    return std::ranges::any_of(open_, [](const auto& entry) { return entry.second.is_stop; });
}

std::optional<Instant> Inquiries::next_deadline() const {
    std::optional<Instant> next;
    for (const auto& [id, open] : open_) {
        next = earliest({next, open.until});
    }
    return next;
}

}  // namespace ddl::core
