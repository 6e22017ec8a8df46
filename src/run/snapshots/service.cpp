#include "run/snapshots/service.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>

#include <chrono>
#include <utility>
#include <vector>

#include "base/one_of.hpp"
#include "core/live/inquiries.hpp"
#include "os/clock.hpp"
#include "os/shared_memory.hpp"
#include "os/unix_socket.hpp"
#include "os/wall_clock.hpp"
#include "os/write_all.hpp"
#include "run/snapshots/signal_path.hpp"

namespace ddl::run {
namespace {

namespace series_effect = core::series_effect;

// At the job's end, the agent stops waiting for a disk that has made no progress for this long.
constexpr auto kDiskTimeout = std::chrono::seconds(120);
constexpr auto kSlowFlush = std::chrono::seconds(2);
// A job that has all its nodes restarts within this time. If the wait is longer, snapshots are written to disk.
constexpr auto kPromptRestart = std::chrono::seconds(5);

// Returns the number of ranks whose snapshots this agent keeps, if it keeps any.
int kept_ranks(const plan::LaunchPlan& plan) {
    return plan.task ? plan.task->group_size : plan.workers;
}

std::uint64_t size_of_part(const os::Fd& part) {
    struct stat facts {};
    return ::fstat(part.get(), &facts) == 0 ? static_cast<std::uint64_t>(facts.st_size) : 0;
}

}  // namespace

SnapshotService::Resources::Resources(SnapshotService& service, const core::SeriesKey& key)
    : process(service.children_, {.on_progress =
                                      [&service, key](std::uint64_t bytes_done) {
                                          service.perform(service.table_.on_progress(key, bytes_done, os::now()));
                                      },
                                  .on_ended =
                                      [&service, key](const std::string& error) {
                                          service.perform(service.table_.on_job_ended(key, error, os::now()));
                                      },
                                  .on_warning = std::bind_front(&SnapshotService::warn_once, &service)}) {
}

SnapshotService::SnapshotService(Children& children, const plan::LaunchPlan& plan, core::SeriesTable::Settings settings,
                                 std::string staging_directory, Callbacks callbacks)
    : children_(children),
      plan_(plan),
      callbacks_(std::move(callbacks)),
      table_(std::move(settings)),
      memory_(std::move(staging_directory)),
      memory_timer_(children.loop()),
      wait_timer_(children.loop()),
      notes_(children.loop(), plan.node_name, job_memory_, callbacks_.send, callbacks_.follows, callbacks_.say,
             callbacks_.needs_changed,
             [this](const wire::JobNote& note) {
                 note.key == wire::kSpareCallKey ? on_spares_called(note) : callbacks_.restart(note);
             }),
      spare_(children, plan, [this](const wire::JobNote& note) { notes_.put(note); }) {
}

// ---- events -------------------------------------------------------------------------------------------------------

void SnapshotService::answer(int connection, const wire::PartRequest& sent, os::Fd passed) {
    core::SeriesRequest request =
        core::decode_series_request(sent, passed ? std::optional(size_of_part(passed)) : std::nullopt);
    if (auto* const observe = std::get_if<core::request::Observe>(&request.action)) {
        const os::Fd file = std::exchange(passed, {});
        observe->note = os::contents_of_memory_file(file.get(), wire::kMaxObservedBytes);
    }
    core::SeriesTable::Reply reply = table_.on_request(request, os::now());
    if (table_.keeper_of(request.series) != nullptr) {
        // Create the entry even if no part is held, because a spare also serves the series' files on disk.
        resources_.try_emplace(request.series, *this, request.series);
    }
    if (std::holds_alternative<core::request::Poll>(request.action)) {
        reply.answer = memory_.answer(connection);
    } else if (std::holds_alternative<core::request::Observed>(request.action)) {
        // The text goes into the worker's memory file, because a long text does not fit into the socket at once.
        const std::string text = std::exchange(reply.answer.text, {});
        if (const os::Fd file = std::exchange(passed, {}); os::is_memory_file(file.get())) {
            static_cast<void>(os::write_all(file.get(), text));
        }
    }
    const os::Fd returned = perform(std::move(reply.effects), std::move(passed));
    static_cast<void>(os::send_whole(connection, wire::encode_part_answer(reply.answer), returned.get()));
}

void SnapshotService::begin_round(const wire::Assignment& round) {
    const std::uint64_t generation = round.generation.number();
    perform(table_.begin_round(
        {generation, static_cast<std::uint64_t>(round.base_rank), static_cast<std::uint64_t>(kept_ranks(plan_))}));
    wait_timer_.cancel();
    watch_memory();
    spare_.begin_round(generation);
    notes_.on_round(round);
    notes_.set_worker_key(plan_.store_key, plan_.worker_store == plan::WorkerStore::kAgent ? round.master_port : 0);
}

// Has the newest snapshots written to disk if the next round does not begin soon. A timer decides, because a node that
// has lost its coordinator is not told which copies in other nodes' memory are left.
void SnapshotService::await_round() {
    wait_timer_.start(kPromptRestart, [this] { perform(table_.on_long_wait(os::now())); });
}

// While memory is short, writes to disk and frees the series that no worker of this round has resumed. The agent must
// do this itself, because no worker can free a series before resuming it, and programs often need the most memory as
// they start.
void SnapshotService::watch_memory() {
    for (const core::SeriesKey& key : table_.unused_series_in_memory()) {
        const wire::MemoryAdvice advice = memory_.advice();
        if (advice.pressure == wire::MemoryPressure::kNone) {
            memory_timer_.start(advice.ask_again_in, [this] { watch_memory(); });
            return;
        }
        perform(table_.retire(key, os::now()));
    }
}

void SnapshotService::on_worker_ended(const core::WorkerEnded& ended) {
    if (ended.out_of_memory) {
        memory_.on_out_of_memory();
    }
    table_.on_worker_ended(ended);
}

void SnapshotService::on_worker_failed() {
    table_.on_worker_failed();
}

void SnapshotService::on_notice(Duration left) {
    perform(table_.on_notice(left, os::now()));
}

void SnapshotService::on_job_over(const wire::JobOver& over) {
    for (const auto& [key, resources] : resources_) {
        if (resources.owner) {
            resources.owner->on_job_over(over);
        }
    }
}

void SnapshotService::on_stopping() {
    perform(table_.on_stopping(os::now()));
}

void SnapshotService::on_notes(core::Party from, const control::Notes& notes) {
    using Memory = core::JobMemory;
    const Memory::Verdict verdict = job_memory_.admit(
        notes.launch, from == core::kRemoteCoordinator ? Memory::Sender::kCoordinator : Memory::Sender::kNode);
    if (verdict == Memory::Verdict::kReplaced) {
        on_launch_replaced();
    }
    if (verdict != Memory::Verdict::kOtherLaunch) {
        notes_.on_notes(from, notes.encoded);
    }
}

void SnapshotService::on_round_opened(Generation round) {
    // The id also makes the launch's seeds, so it must differ between the tasks of an array that start together.
    const auto nanoseconds = os::wall_now().time_since_epoch() / std::chrono::nanoseconds(1);
    const bool had_id = job_memory_.launch() != 0;
    notes_.findings().begin_round(round.number(), os::now());
    if (job_memory_.on_round_opened(round.number(), static_cast<std::uint64_t>(nanoseconds))) {
        on_launch_replaced();
    } else if (!had_id) {
        notes_.tell_launch_to_nodes();
    }
}

void SnapshotService::on_launch_replaced() {
    spare_.begin_round(0);
    perform(table_.on_other_launch());
    notes_.on_launch_replaced();
}

void SnapshotService::on_spares_called(const wire::JobNote& call) {
    if (const std::optional<std::uint64_t> spares = callbacks_.count_spares()) {
        notes_.put(
            {std::string(wire::kSpareCountKey), wire::encode_fields(wire::SpareCount{*spares}), call.generation});
    }
    state::SpareParts all;
    for (const auto& [key, resources] : resources_) {
        all.directories.emplace_back(key.directory, key.training);
        for (const auto& [name, fd] : resources.parts) {
            all.held.emplace(name, fd.get());
        }
    }
    spare_.on_call(call, std::move(all));
}

void SnapshotService::describe(wire::control::NodeReport& report, std::int64_t first_step,
                               std::int64_t last_step) const {
    if (plan_.leaves_snapshots_to_neighbour()) {
        report.snapshot.reset();  // The first task of the group knows what is on disk.
    }
    const core::SnapshotKeeper* const keeper = table_.last_resumed();
    if (keeper == nullptr) {
        return;
    }
    const auto step_of = [](const wire::SnapshotId& id) {
        return id ? std::optional(static_cast<std::int64_t>(id.step)) : std::nullopt;
    };
    if (report.snapshot) {
        report.written_step = step_of(keeper->share_on_disk());
        report.written_ranks = kept_ranks(plan_);
        report.snapshot->disk_step = step_of(keeper->on_disk());
        report.snapshot->write_time = keeper->write_time();
    }
    if (const std::optional<Duration> trained_for = table_.time_since_resume(os::now())) {
        const auto newest = keeper->has_committed() ? report.snapshot : std::nullopt;
        report.at_risk = core::work_at_risk(first_step, last_step, *trained_for, newest);
        report.at_risk->disk_age = keeper->disk_age(os::now());
    }
}

// ---- effects ------------------------------------------------------------------------------------------------------

SnapshotService::Resources& SnapshotService::resources_of(const core::SeriesKey& key) {
    return resources_.try_emplace(key, *this, key).first->second;
}

os::Fd SnapshotService::perform(core::SeriesEffects effects, os::Fd passed) {
    const Cases cases{
        [&](series_effect::HoldPart& effect) { std::swap(resources_of(effect.series).parts[effect.part], passed); },
        [&](series_effect::SendPart& effect) {
            auto& parts = resources_of(effect.series).parts;
            passed = effect.is_dropped ? std::move(parts.extract(effect.part).mapped())
                                       : os::Fd(::fcntl(parts.at(effect.part).get(), F_DUPFD_CLOEXEC, 0));
        },
        [&](series_effect::StartJob& effect) { start_job(effect.series, std::move(effect.job)); },
        [&](series_effect::KillJob& effect) { resources_of(effect.series).process.kill(); },
        [&](series_effect::TakeOwnership& effect) { take_ownership(effect, std::exchange(passed, {})); },
        [&](series_effect::ReleaseOwnership& effect) { resources_of(effect.series).owner.reset(); },
        [&](series_effect::ForgetSeries& effect) { resources_.erase(effect.series); },
        [&](series_effect::AnnounceEnd& effect) {
            if (const std::optional<OwnerFile>& owner = resources_of(effect.series).owner) {
                owner->announce_end();
            }
        },
        [&](series_effect::CheckSignalPath& /*effect*/) {
            if (const std::string warning = check_signal_path(); !warning.empty()) {
                callbacks_.warn({.text = warning, .is_about_job = true});
            }
        },
        [&](series_effect::TellJob& effect) { notes_.put(effect.note); },
        [&](core::SnapshotKeeper::Warning& warning) { callbacks_.warn(warning); },
    };
    for (core::SeriesEffect& effect : effects) {
        std::visit(cases, effect);
    }
    return passed;
}

void SnapshotService::start_job(const core::SeriesKey& key, DiskJob job) {
    Resources& resources = resources_of(key);
    for (DiskJob::Part& part : job.parts) {
        part.fd = resources.parts.at(part.name).get();
    }
    const Result<void> started = resources.process.start(job);
    if (job.kind == DiskJob::Kind::kFree) {
        resources.parts.clear();
        resources.process.tell_parts_are_closed();
    }
    if (!started) {
        perform(table_.on_job_ended(key, started.error().message, os::now()));
    }
}

void SnapshotService::take_ownership(const series_effect::TakeOwnership& effect, const os::Fd& lock) {
    const core::SeriesKey& key = effect.series;
    const auto on_taken_over = [this, key] {
        perform(table_.on_taken_over(key, os::now()));
    };
    const auto on_failure = [this, key](const std::string& reason) {
        warn_once(concat({"cannot update the owner file in ", printable(key.directory), ": ", reason,
                          "; another job may take the training over"}));
    };
    resources_of(key).owner.emplace(
        children_, concat({key.directory, "/", effect.owner_file}),
        concat({key.directory, "/", wire::training_name(key.training), wire::kRecordSuffix}), lock,
        OwnerFile::Callbacks{on_taken_over, on_failure});
}

void SnapshotService::warn_once(const std::string& line) {
    if (warned_.insert(line).second) {
        callbacks_.warn({line});
    }
}

// ---- the end ------------------------------------------------------------------------------------------------------

void SnapshotService::finish(bool has_job_succeeded, int signals, const std::function<bool()>& hurry) {
    if (has_job_succeeded) {
        table_.on_job_succeeded(job_memory_.notes().with_prefix(core::kSeriesNotePrefix), os::now());
    }
    perform(table_.end(has_job_succeeded, os::now()));
    await_disk(signals, hurry);
    perform(table_.close(os::now()));
    resources_.clear();
}

// Blocks until all disk jobs have ended. Gives up after kDiskTimeout without progress, or when `hurry` returns true.
void SnapshotService::await_disk(int signals, const std::function<bool()>& hurry) {
    const Instant began = os::now();
    bool has_said_so = false;
    for (Instant heard = began; os::now() < heard + kDiskTimeout;) {
        std::vector<pollfd> any{{signals, POLLIN, 0}};
        for (auto& [key, resources] : resources_) {
            if (resources.process.fd() >= 0) {
                resources.process.read();
            }
            const DiskJob* const job = table_.keeper_of(key)->running_job();
            if (job == nullptr) {
                continue;
            }
            any.push_back({resources.process.fd(), POLLIN, 0});
            if (os::now() > began + kSlowFlush && !std::exchange(has_said_so, true)) {
                const std::string awaited = job->kind == DiskJob::Kind::kRemove || job->is_cleanup()
                                                ? "snapshots that are no longer needed are removed"
                                                : concat({"the snapshot of step ", std::to_string(job->subject.step),
                                                          " is written to ", printable(job->directory)});
                callbacks_.warn({concat({"waiting until ", awaited, "; signal twice to give it up"}), false,
                                 wire::EventKind::kSaid});
            }
        }
        if (any.size() == 1) {
            return;
        }
        const int ready = ::poll(any.data(), any.size(), 500);
        if (any.front().revents != 0 && hurry()) {
            return;
        }
        heard = ready > 0 ? os::now() : heard;
    }
}

}  // namespace ddl::run
