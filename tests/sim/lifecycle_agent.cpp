#include "sim/lifecycle_agent.hpp"

#include <csignal>

namespace ddl::sim {
namespace {

namespace effect = core::series_effect;
using JobKind = core::DiskJob::Kind;

constexpr Instant kAnyTime{};  // No rule that these histories reach depends on the time.

Place place_of(const core::SeriesKey& series) {
    return {series.directory, series.training};
}

void remove_fragments(const core::DiskJob& job, Parts& parts) {
    wire::StoredParts listing;
    for (const wire::PartName& part : parts) {
        listing.add(wire::to_text(part));
    }
    const std::set<wire::SnapshotId> fragments = core::replaced_fragments(job, listing);
    std::erase_if(parts, [&fragments](const wire::PartName& part) { return fragments.contains(part.snapshot); });
}

}  // namespace

void NodeAgent::ask(const Place& place, core::SeriesRequest::Action action) {
    perform(table_.on_request({{place.first, place.second}, std::move(action)}, kAnyTime).effects);
}

void NodeAgent::hear_from(NodeAgent& other, core::JobMemory::Sender sender) {
    const core::JobMemory::Verdict verdict = memory.admit(other.memory.launch(), sender);
    if (verdict == core::JobMemory::Verdict::kOtherLaunch) {
        return;
    }
    if (verdict == core::JobMemory::Verdict::kReplaced) {
        perform(table_.on_other_launch());
    }
    for (const wire::JobNote& note : other.memory.notes().with_prefix("")) {
        memory.notes().merge(note);
    }
}

void NodeAgent::open_round(std::uint64_t generation, std::uint64_t time) {
    if (memory.on_round_opened(generation, time)) {
        perform(table_.on_other_launch());
    }
}

void NodeAgent::begin_round(std::uint64_t generation, std::uint64_t rank) {
    perform(table_.begin_round({generation, rank, 1}));
}

void NodeAgent::on_notice() {
    perform(table_.on_notice(std::chrono::seconds(25), kAnyTime));
}

void NodeAgent::on_worker_stopped() {
    core::WorkerEnded ended;
    ended.signalled = ended.stopped = true;
    ended.status = SIGTERM;
    table_.on_worker_ended(ended);
}

void NodeAgent::end(bool has_job_succeeded) {
    if (has_job_succeeded) {
        table_.on_job_succeeded(memory.notes().with_prefix(core::kSeriesNotePrefix), kAnyTime);
    } else {
        perform(table_.on_stopping(kAnyTime));
    }
    perform(table_.end(has_job_succeeded, kAnyTime));
    perform(table_.close(kAnyTime));
}

void NodeAgent::perform(const core::SeriesEffects& effects) {
    for (const core::SeriesEffect& next : effects) {
        if (const auto* hold = std::get_if<effect::HoldPart>(&next)) {
            held[place_of(hold->series)].insert(hold->part);
        } else if (const auto* send = std::get_if<effect::SendPart>(&next); send != nullptr && send->is_dropped) {
            held[place_of(send->series)].erase(send->part);
        } else if (const auto* take = std::get_if<effect::TakeOwnership>(&next)) {
            owned.insert(place_of(take->series));
        } else if (const auto* release = std::get_if<effect::ReleaseOwnership>(&next)) {
            owned.erase(place_of(release->series));
        } else if (const auto* tell = std::get_if<effect::TellJob>(&next)) {
            tell_job_(tell->note);
        } else if (const auto* start = std::get_if<effect::StartJob>(&next)) {
            run(start->job, place_of(start->series));
            perform(table_.on_job_ended(start->series, "", kAnyTime));
        }
    }
}

// Does to the disk in memory what run::run_disk_job() does to a real one.
void NodeAgent::run(const core::DiskJob& job, const Place& place) {
    for (const core::DiskJob& further : job.further_removals) {
        run(further, {further.directory, further.subject.key});
    }
    Files& files = disk_[place];
    if (job.kind == JobKind::kFree) {
        held.erase(place);
    } else if (job.kind == JobKind::kRemoveFragments) {
        remove_fragments(job, files.parts);
    } else if (job.kind != JobKind::kNote && job.kind != JobKind::kRemoveCancelled) {
        if (job.kind == JobKind::kRemove && !files.record.empty()) {
            files.finished_record = std::exchange(files.record, "");
        }
        std::erase_if(files.parts, [&job](const wire::PartName& old) { return core::is_obsolete(job, old.snapshot); });
        for (const core::DiskJob::Part& part : job.parts) {
            files.parts.insert(part.name);
        }
    }
}

}  // namespace ddl::sim
