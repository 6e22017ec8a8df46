#include "run/snapshots/held_parts.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <vector>

#include "core/agent/last_words.hpp"
#include "core/agent/stop_signals.hpp"
#include "core/rounds/failure_streak.hpp"
#include "os/clock.hpp"
#include "os/shared_memory.hpp"
#include "os/unix_socket.hpp"
#include "os/write_all.hpp"
#include "run/snapshots/signal_path.hpp"
#include "wire/word_codec.hpp"

namespace ddl::run {
namespace {

using wire::PartAction;
using PartCode = wire::PartAnswer::Code;

constexpr auto kDiskTimeout = std::chrono::seconds(120);  // without progress
constexpr auto kSlowFlush = std::chrono::seconds(2);
constexpr auto kPromptRestart = std::chrono::seconds(5);  // a job that has all its nodes restarts within this time
// A series is written and freed when only others have polled for so many times wire::kLongestMemoryPoll.
constexpr int kPollsUntilLeft = 4;
constexpr int kPollsUntilPassedOver = 30;  // if this round has not opened it

std::vector<wire::SnapshotId> snapshots_after_first_line(std::string_view text) {
    std::vector<wire::SnapshotId> snapshots;
    for (const std::string_view line : split(text.substr(std::min(text.find('\n'), text.size())), '\n')) {
        if (const auto id = wire::snapshot_in_name(line)) {
            snapshots.push_back(*id);
        }
    }
    return snapshots;
}

std::uint64_t size_of_part(const os::Fd& part) {
    struct stat facts {};
    return ::fstat(part.get(), &facts) == 0 ? static_cast<std::uint64_t>(facts.st_size) : 0;
}

// The socket cannot take a long text at once.
wire::PartAnswer answer_through(os::Fd file, const std::string& text) {
    const bool is_written = os::is_memory_file(file.get()) && os::write_all(file.get(), text) == 0;
    return {.text = is_written ? "" : text};
}

}  // namespace

HeldParts::Series::Series(HeldParts& holder, const std::string& directory)
    : keeper(directory, holder.limits_, holder.round_, os::now()),
      process(holder.children_, {.on_progress =
                                     [this, &holder](std::uint64_t bytes_done) {
                                         keeper.on_progress(bytes_done, os::now());
                                         holder.advance(*this);
                                     },
                                 .on_ended =
                                     [this, &holder](const std::string& error) {
                                         keeper.on_job_ended(error, os::now());
                                         holder.advance(*this);
                                     },
                                 .on_warning = std::bind_front(&HeldParts::warn_once, &holder)}) {
}

HeldParts::HeldParts(Children& children, const core::StopLimits& limits, bool chooses_snapshot,
                     const std::string& temporary_directory, std::string staging_directory, Warn warn)
    : children_(children),
      limits_(limits),
      temporary_prefix_(temporary_directory + "/"),
      warn_(std::move(warn)),
      memory_(std::move(staging_directory)),
      memory_timer_(children.loop()),
      wait_timer_(children.loop()),
      awaits_choice_(chooses_snapshot) {
}

void HeldParts::begin_round(core::SnapshotKeeper::Round round) {
    round_ = round;
    was_round_cut_short_ = false;
    for (auto& [key, series] : series_) {
        ++series.unused_rounds;
        series.has_resumed = false;
        series.missed_polls = 0;
        series.keeper.begin_round(round);
        if (series.keeper.is_job_cancelled()) {
            series.process.kill();
        }
    }
    wait_timer_.cancel();
    watch_memory();
}

// A timer decides, because a node that has lost its coordinator is not told which copies are left.
void HeldParts::await_round() {
    wait_timer_.start(kPromptRestart, [this] {
        for (auto& [key, series] : series_) {
            series.keeper.on_long_wait();
            advance(series);
        }
    });
}

// Until a worker has resumed a series, none can give its memory back, and programs often have a peak as they start.
void HeldParts::watch_memory() {
    for (auto& [key, series] : series_) {
        if (series.unused_rounds == 0 || series.parts.empty()) {
            continue;
        }
        const wire::MemoryAdvice advice = memory_.advice();
        if (advice.pressure == wire::MemoryPressure::kNone) {
            memory_timer_.start(advice.ask_again_in, [this] { watch_memory(); });
            return;
        }
        series.keeper.set_retiring(true);
        advance(series);
    }
}

void HeldParts::on_worker_ended(const core::WorkerEnded& ended) {
    if (ended.out_of_memory) {
        memory_.on_out_of_memory();
    }
    const bool has_failed = ended.signalled || ended.status != 0;
    was_round_cut_short_ = was_round_cut_short_ || ended.stopped || has_failed;
    const bool was_killed = ended.signalled && !ended.out_of_memory && core::is_sent_by_others(ended.status);
    if (has_failed && !ended.stopped && !was_killed && !series_.empty() &&
        core::last_words(ended.message, ended.stderr_tail).kind != core::Words::kPeerLost) {
        on_worker_failed();
    }
}

void HeldParts::on_worker_failed() {
    for (auto& [key, series] : series_) {
        series.keeper.loads().on_worker_failed();
    }
}

void HeldParts::on_notice(Duration left) {
    for (auto& [key, series] : series_) {
        series.keeper.on_notice(left, os::now());
        advance(series);
    }
}

void HeldParts::on_stopping() {
    announce_end();
    const Instant now = os::now();
    const Duration left = core::grace_before_limit(limits_.shutdown_timeout, limits_.ends_at.value_or(now) - now);
    for (auto& [key, series] : series_) {
        series.keeper.on_leaving(left, now);
        advance(series);
    }
}

void HeldParts::announce_end() {
    for (const auto& [key, series] : series_) {
        if (series.owner && !has_announced_end_) {
            series.owner->announce_end();
        }
    }
    has_announced_end_ = true;
}

void HeldParts::describe_disk(wire::control::NodeReport& report) const {
    if (last_resumed_ == nullptr || !report.snapshot) {
        return;
    }
    const auto step_of = [](const wire::SnapshotId& id) {
        return id ? std::optional(static_cast<std::int64_t>(id.step)) : std::nullopt;
    };
    report.written_step = step_of(last_resumed_->keeper.share_on_disk());
    report.snapshot->disk_step = step_of(last_resumed_->keeper.on_disk());
    report.snapshot->write_time = last_resumed_->keeper.write_time();
}

std::optional<Duration> HeldParts::time_since_resume() const {
    const bool is_running = last_resumed_ != nullptr && last_resumed_->has_resumed && !last_resumed_->finished;
    return is_running ? std::optional(os::now() - last_resumed_at_) : std::nullopt;
}

bool HeldParts::has_snapshot() const {
    return last_resumed_ != nullptr && last_resumed_->keeper.has_committed();
}

std::optional<Duration> HeldParts::disk_age() const {
    return last_resumed_ != nullptr ? std::optional(last_resumed_->keeper.disk_age(os::now())) : std::nullopt;
}

core::SavedWork HeldParts::saved_work(bool has_job_succeeded) const {
    if (last_resumed_ == nullptr) {
        return saved_at_end_;
    }
    const core::SavedWork work = last_resumed_->keeper.saved_work();
    const bool is_removed =
        (has_job_succeeded && last_resumed_->finished) || work.directory.starts_with(temporary_prefix_);
    return is_removed ? core::SavedWork() : work;
}

state::SpareParts HeldParts::all_parts() const {
    state::SpareParts all;
    for (const auto& [key, series] : series_) {
        all.directories.push_back(key);
        for (const auto& [name, fd] : series.parts) {
            all.held.emplace(name, fd.get());
        }
    }
    return all;
}

void HeldParts::answer(int connection, const wire::PartRequest& request, os::Fd passed) {
    wire::PartAnswer answer;
    if (request.action == PartAction::kRoom) {
        answer = memory_.answer(connection);
        on_poll(request);
    } else if (request.action == PartAction::kOpen) {
        answer = open_series(request);
    } else {
        Series& series = series_.try_emplace({request.directory, request.key}, *this, request.directory).first->second;
        if (std::exchange(series.unused_rounds, 0) > 0 || request.action == PartAction::kOwn ||
            request.action == PartAction::kList) {
            series.has_resumed = false;
            series.missed_polls.reset();
        } else if (series.missed_polls) {
            series.missed_polls = 0;
        }
        series.keeper.set_retiring(false);
        answer = act(series, request, passed);
        advance(series);  // a cancelled write ends before the worker hears that it may reuse a part's memory
    }
    static_cast<void>(os::send_whole(connection, wire::encode_part_answer(answer), passed.get()));
}

// An open training keeps asking for memory advice, so one that falls silent while others ask has been left. A library
// of 0.3.0, which sends no kOpen, does not poll.
void HeldParts::on_poll(const wire::PartRequest& request) {
    if (const auto own = series_.find({request.directory, request.key});
        own != series_.end() && own->second.has_resumed) {
        own->second.missed_polls = 0;
        if (!own->second.finished) {
            own->second.keeper.set_retiring(false);
        }
    }
    if (first_directories_.empty() || has_announced_end_ || os::now() < next_poll_count_) {
        return;
    }
    next_poll_count_ = os::now() + wire::kLongestMemoryPoll;
    for (auto& [key, series] : series_) {
        const int limit = series.unused_rounds == 0 ? kPollsUntilLeft : kPollsUntilPassedOver;
        if (series.missed_polls && ++*series.missed_polls == limit) {
            series.keeper.set_retiring(true);
            advance(series);
        }
    }
}

// `passed` becomes what goes with the answer.
wire::PartAnswer HeldParts::act(Series& series, const wire::PartRequest& request, os::Fd& passed) {
    const wire::SnapshotId id = wire::snapshot_in_name(request.name).value_or(wire::SnapshotId());
    core::SnapshotKeeper& keeper = series.keeper;
    switch (request.action) {
        case PartAction::kList:
            return {.text = resume(series)};
        case PartAction::kLoading:
            keeper.loads().on_loading(id, request.number);
            return {};
        case PartAction::kLoaded:
            request.number == wire::kFetchFailed ? keeper.loads().on_fetch_failed(id) : keeper.loads().on_loaded(id);
            return {};
        case PartAction::kDisk: {
            series.has_resumed = true;
            keeper.keep_on_disk(id, snapshots_after_first_line(request.name));
            keeper.check_for_hang(os::now());
            const Duration interval = std::chrono::seconds(std::min<std::uint64_t>(request.number, INT32_MAX));
            const DiskJob* const job = keeper.running_job();
            return {job != nullptr && !job->is_cleanup() ? PartCode::kBusy : PartCode::kDone,
                    keeper.is_write_due(interval, os::now()) ? 1U : 0U, wire::to_text(keeper.written())};
        }
        case PartAction::kOutlook:
            return {.text = wire::encode_fields(keeper.outlook(os::now()))};
        case PartAction::kCommit:
            keeper.commit(id, wire::commit_terms_of(request.number));
            check_signal_path_once(request.directory);
            return {};
        case PartAction::kFlush:
            keeper.flush(id, os::now());
            return {};
        case PartAction::kReject:
            keeper.reject(id);
            return {};
        case PartAction::kPreserve:
            if (request.directory.starts_with(temporary_prefix_)) {
                return {PartCode::kRefused};
            }
            keeper.preserve(id);
            return {.text = wire::to_text(keeper.preserved())};
        case PartAction::kFinish:
            series.finished = id;
            return {};
        case PartAction::kOwn:
            own(series, request, std::exchange(passed, {}));
            return {};
        case PartAction::kObserve:
            observe(series, request, std::move(passed));
            return {};
        case PartAction::kObserved:
            return answer_through(std::move(passed), series.observations.of({id, request.number}));
        default:
            return act_on_part(series, request, passed);
    }
}

void HeldParts::check_signal_path_once(const std::string& directory) {
    if (directory.starts_with(temporary_prefix_) || std::exchange(has_checked_signal_path_, true)) {
        return;
    }
    if (const std::string warning = check_signal_path(); !warning.empty()) {
        warn_({.text = warning, .is_about_job = true});
    }
}

wire::PartAnswer HeldParts::open_series(const wire::PartRequest& request) {
    awaits_choice_ = false;
    const std::string& directory =
        first_directories_.try_emplace(wire::SeriesId{request.number}, request.directory).first->second;
    const auto series = series_.find({directory, request.key});
    if (series == series_.end() || !series->second.owner) {
        return {.text = directory};
    }
    return {.value = series->second.is_taken_over ? wire::kSeriesIsTakenOver : wire::kSeriesIsOwned, .text = directory};
}

void HeldParts::own(Series& series, const wire::PartRequest& request, const os::Fd& lock) {
    if (!lock || wire::training_in_name(request.name) != request.key || request.name.find('/') != std::string::npos) {
        return;
    }
    const auto on_taken_over = [this, &series, directory = request.directory] {
        series.is_taken_over = true;
        series.keeper.stop_writing();
        advance(series);
        warn_({concat({"another job has taken over the training in ", printable(directory),
                       " while this one gave no sign of life; this node writes no more snapshots there"})});
    };
    const auto on_failure = [this, directory = request.directory](const std::string& reason) {
        warn_once(concat({"cannot update the owner file in ", printable(directory), ": ", reason,
                          "; another job may take the training over"}));
    };
    series.owner.emplace(children_, concat({request.directory, "/", request.name}),
                         concat({request.directory, "/", wire::training_name(request.key), wire::kRecordSuffix}), lock,
                         OwnerFile::Callbacks{on_taken_over, on_failure});
}

void HeldParts::observe(Series& series, const wire::PartRequest& request, os::Fd file) {
    const std::optional<wire::SnapshotId> id = wire::snapshot_in_name(request.name);
    const std::size_t line = request.name.find('\n');
    const std::string note = line != std::string::npos
                                 ? request.name.substr(line + 1)
                                 : os::contents_of_memory_file(file.get(), wire::kMaxObservedBytes);
    if (!id || note.empty()) {
        return;
    }
    std::set<wire::SnapshotId> wanted{series.keeper.written()};
    for (const auto& [name, fd] : series.parts) {
        wanted.insert(name.snapshot);
    }
    series.observations.add({*id, request.number}, note, wanted);
    series.keeper.on_observed(*id);
}

wire::PartAnswer HeldParts::act_on_part(Series& series, const wire::PartRequest& request, os::Fd& passed) {
    const std::optional<wire::PartName> name = wire::parse_part_name(request.name);
    if (!name || (request.action == PartAction::kHold && (!passed || series.parts.size() >= wire::kMaxHeldParts))) {
        return {PartCode::kRefused};
    }
    const auto held = series.parts.find(*name);
    if (request.action == PartAction::kHold) {
        series.keeper.hold(*name, size_of_part(passed));
        std::swap(series.parts[*name], passed);
    } else if (held != series.parts.end() && request.action == PartAction::kGet) {
        passed.reset(::fcntl(held->second.get(), F_DUPFD_CLOEXEC, 0));
    } else if (held != series.parts.end()) {
        if (!series.keeper.drop(*name, request.number == wire::kForcedDrop, os::now())) {
            return {PartCode::kBusy};
        }
        passed = std::move(held->second);
        series.parts.erase(held);
    }
    return {};
}

// Returns the answer to PartAction::kList.
std::string HeldParts::resume(Series& series) {
    if (std::exchange(awaits_choice_, false)) {
        warn_({"--resume has no effect, because the program uses a library of ddlaunch before 0.4.0"});
    }
    series.finished = {};
    last_resumed_ = &series;
    last_resumed_at_ = os::now();
    // A script may train one model after the other, and each round may name another directory.
    for (auto& [key, other] : series_) {
        if ((other.owner || !other.parts.empty()) && (other.finished || other.unused_rounds > 1)) {
            other.keeper.set_retiring(true);
            advance(other);
        }
    }
    std::string text;
    for (const auto& [name, fd] : series.parts) {
        text += wire::to_text(name) + '\n';
    }
    for (const auto& [id, count] : series.keeper.loads().failed_rounds()) {
        text += count == wire::kMaxFailedLoads ? wire::to_text(id) + '\n' : "";
    }
    return text;
}

// Carries out what the keeper has decided.
void HeldParts::advance(Series& series) {
    if (series.keeper.is_job_cancelled()) {
        series.process.kill();
    }
    while (std::optional<DiskJob> job = series.keeper.start_job(os::now())) {
        start_job(series, std::move(*job));
    }
    const bool may_be_reopened = !series.finished && series.unused_rounds == 1;
    if (series.keeper.has_retired() && !may_be_reopened && !series.is_taken_over) {
        series.owner.reset();
    }
    for (const core::SnapshotKeeper::Warning& warning : series.keeper.take_warnings()) {
        warn_(warning);
    }
}

void HeldParts::warn_once(const std::string& line) {
    if (warned_.insert(line).second) {
        warn_({line});
    }
}

void HeldParts::start_job(Series& series, DiskJob job) {
    for (DiskJob::Part& part : job.parts) {
        part.fd = series.parts.at(part.name).get();
    }
    for (auto& [rank, text] : series.observations.of_all_ranks(job.subject)) {
        job.small_files.push_back({wire::observations_name({job.subject, rank}), std::move(text)});
    }
    if (job.kind == DiskJob::Kind::kFree) {
        for (const auto& [name, fd] : series.parts) {
            job.parts.push_back({name, fd.get()});
        }
    }
    if (const Result<void> started = series.process.start(job); !started) {
        series.keeper.on_job_ended(started.error().message, os::now());
    }
    if (job.kind == DiskJob::Kind::kFree) {
        series.parts.clear();
        series.process.tell_parts_are_closed();
    }
}

// Returns when all is written, or when the disk is not waited for any longer.
void HeldParts::await_disk(int signals, const std::function<bool()>& hurry) {
    const Instant began = os::now();
    bool has_said_so = false;
    for (Instant heard = began; os::now() < heard + kDiskTimeout;) {
        std::vector<pollfd> any{{signals, POLLIN, 0}};
        for (auto& [key, series] : series_) {
            if (series.process.fd() >= 0) {
                series.process.read();
            }
            const DiskJob* const job = series.keeper.running_job();
            if (job == nullptr) {
                continue;
            }
            any.push_back({series.process.fd(), POLLIN, 0});
            if (os::now() > began + kSlowFlush && !std::exchange(has_said_so, true)) {
                const std::string awaited = job->kind == DiskJob::Kind::kRemove || job->is_cleanup()
                                                ? "snapshots that are no longer needed are removed"
                                                : concat({"the snapshot of step ", std::to_string(job->subject.step),
                                                          " is written to ", printable(job->directory)});
                warn_({concat({"waiting until ", awaited, "; signal twice to give it up"}), false,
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

// If the job has succeeded without this node, its parts are from the middle of the training. If the program
// has left its last training unfinished, the next launch has to get past the earlier ones, so those stay too.
std::string HeldParts::finish(bool has_job_succeeded, int signals, const std::function<bool()>& hurry) {
    announce_end();
    const bool has_program_finished = has_job_succeeded && (last_resumed_ == nullptr || last_resumed_->finished);
    Series* remover = nullptr;  // its process removes the files of all trainings that have no job running
    DiskJob removal;
    for (auto& [key, series] : series_) {
        if (has_program_finished && series.finished) {
            series.keeper.remove_all_and_end(series.finished);
            if (std::optional<DiskJob> job = series.keeper.start_job(os::now()); job && remover == nullptr) {
                remover = &series;
                removal = std::move(*job);
            } else if (job) {
                removal.further_removals.push_back(std::move(*job));
                series.keeper.on_job_ended("", os::now());
            }
        } else if (has_job_succeeded && was_round_cut_short_) {
            series.keeper.stop_writing();
        } else {
            series.keeper.write_all_and_end();
        }
        advance(series);
    }
    if (remover != nullptr) {
        start_job(*remover, std::move(removal));
    }
    await_disk(signals, hurry);
    std::string written;
    for (auto& [key, series] : series_) {
        series.keeper.on_job_ended("the disk was not waited for any longer", os::now());
        series.keeper.stop_writing();
        advance(series);
        const bool is_temporary = key.first.starts_with(temporary_prefix_);
        if (!is_temporary && (written.empty() || &series == last_resumed_)) {
            written = series.keeper.closing_line();
        }
    }
    saved_at_end_ = saved_work(has_job_succeeded);
    last_resumed_ = nullptr;
    series_.clear();
    return has_program_finished ? "" : written;
}

}  // namespace ddl::run
