#include "core/snapshots/series_table.hpp"

#include <algorithm>
#include <utility>

#include "base/concat.hpp"
#include "base/one_of.hpp"
#include "base/text.hpp"
#include "core/agent/last_words.hpp"
#include "core/agent/stop_signals.hpp"
#include "core/rounds/failure_streak.hpp"
#include "wire/memory_advice.hpp"
#include "wire/word_codec.hpp"

namespace ddl::core {
namespace {

using PartCode = wire::PartAnswer::Code;

// A series is written to disk and freed when only other trainings have polled for this many intervals of
// wire::kLongestMemoryPoll.
constexpr int kPollsUntilLeft = 4;
// This limit applies in place of kPollsUntilLeft if the present round has not used the series.
constexpr int kPollsUntilPassedOver = 30;

}  // namespace

SeriesTable::SeriesTable(Settings settings) : settings_(std::move(settings)) {
}

// ---- requests of the workers --------------------------------------------------------------------------------------

SeriesTable::Reply SeriesTable::on_request(const SeriesRequest& request, Instant now) {
    const SeriesRequest::Action& action = request.action;
    finishers_.on_request(request);
    if (std::holds_alternative<request::EndedWell>(action)) {
        return {};
    }
    if (std::holds_alternative<request::Poll>(action)) {
        on_poll(request.series, now);
        return {{}, take_effects()};
    }
    if (const auto* const opening = std::get_if<request::Open>(&action)) {
        return {open(request.series, opening->series), {}};
    }
    Series& series = series_of(request.series, now);
    const bool opens = std::holds_alternative<request::Own>(action) || std::holds_alternative<request::List>(action);
    if (std::exchange(series.unused_rounds, 0) > 0 || opens) {
        series.has_resumed = false;
        series.missed_polls.reset();
    } else if (series.missed_polls) {
        series.missed_polls = 0;
    }
    series.last_generation = round_.generation;
    series.keeper.set_retiring(false);
    wire::PartAnswer answer = act(series, action, now);
    advance(series, now);
    if (std::holds_alternative<request::Finish>(action) && series.keeper.is_making_room()) {
        answer.code = PartCode::kBusy;
    }
    return {std::move(answer), take_effects()};
}

// A training that is in use keeps polling for memory advice. If one stops polling while others go on, the program has
// abandoned it, so it is retired.
void SeriesTable::on_poll(const SeriesKey& key, Instant now) {
    if (const auto own = series_.find(key); own != series_.end() && own->second.has_resumed) {
        own->second.missed_polls = 0;
        if (!own->second.finished) {
            own->second.keeper.set_retiring(false);
        }
    }
    if (has_announced_end_ || now < next_poll_count_) {
        return;
    }
    next_poll_count_ = now + wire::kLongestMemoryPoll;
    for (auto& [other, series] : series_) {
        const int limit = series.unused_rounds == 0 ? kPollsUntilLeft : kPollsUntilPassedOver;
        if (series.missed_polls && ++*series.missed_polls == limit) {
            series.keeper.set_retiring(true);
            advance(series, now);
        }
    }
}

wire::PartAnswer SeriesTable::open(const SeriesKey& key, wire::SeriesId id) {
    const std::string& directory = first_series_.try_emplace(id, key).first->second.directory;
    const auto series = series_.find({directory, key.training});
    if (series == series_.end() || !series->second.has_owner_file) {
        return {.text = directory};
    }
    return {.value = series->second.is_taken_over ? wire::kSeriesIsTakenOver : wire::kSeriesIsOwned, .text = directory};
}

wire::PartAnswer SeriesTable::act(Series& series, const SeriesRequest::Action& action, Instant now) {
    SnapshotKeeper& keeper = series.keeper;
    LoadFailures& loads = keeper.loads();
    wire::PartAnswer answer;
    const Cases cases{
        [](const request::Poll& /*poll*/) {},
        [](const request::Open& /*open*/) {},
        [](const request::EndedWell& /*end*/) {},
        [&](const request::Own& asked) { own(series, asked); },
        [&](const request::List& /*list*/) { answer = resume(series, now); },
        [&](const request::Hold& asked) { answer = hold(series, asked); },
        [&](const request::Get& asked) {
            if (series.parts.contains(asked.part)) {
                effects_.emplace_back(series_effect::SendPart{series.key, asked.part});
            }
        },
        [&](const request::Drop& asked) { answer = drop(series, asked, now); },
        [&](const request::Loading& asked) { loads.on_loading(asked.snapshot, asked.earlier_failures); },
        [&](const request::Loaded& asked) {
            asked.has_fetch_failed ? loads.on_fetch_failed(asked.snapshot) : loads.on_loaded(asked.snapshot);
        },
        [&](const request::KeepOnDisk& asked) { answer = keep_on_disk(series, asked, now); },
        [&](const request::Outlook& /*outlook*/) { answer.text = wire::encode_fields(keeper.outlook(now)); },
        [&](const request::Commit& asked) { commit(series, asked); },
        [&](const request::Reject& asked) { keeper.reject(asked.snapshot); },
        [&](const request::Preserve& asked) { answer = preserve(series, asked); },
        [&](const request::Finish& asked) { finish(series, asked); },
        [&](const request::Observe& asked) { observe(series, asked); },
        [&](const request::Observed& asked) { answer.text = series.observations.of(asked.part); },
        [&](const request::Damaged& asked) { answer.code = asked.answer; },
    };
    std::visit(cases, action);
    return answer;
}

void SeriesTable::own(Series& series, const request::Own& own) {
    if (!own.owner_file.empty()) {
        series.has_owner_file = true;
        effects_.emplace_back(series_effect::TakeOwnership{series.key, own.owner_file});
    }
}

wire::PartAnswer SeriesTable::resume(Series& series, Instant now) {
    series.finished = {};
    tell_job_of(series);
    last_resumed_ = series.key;
    last_resumed_at_ = now;
    // Retire the other series that have finished or that two rounds have not used. They would otherwise pile up in
    // memory, because a script may train several models in turn, and each round may name another directory.
    for (auto& [key, other] : series_) {
        if ((other.has_owner_file || !other.parts.empty()) && (other.finished || other.unused_rounds > 1)) {
            other.keeper.set_retiring(true);
            advance(other, now);
        }
    }
    std::string text;
    for (const wire::PartName& name : series.parts) {
        text += wire::to_text(name) + '\n';
    }
    for (const auto& [id, count] : series.keeper.loads().failed_rounds()) {
        text += count == wire::kMaxFailedLoads ? wire::to_text(id) + '\n' : "";
    }
    return {.text = text};
}

wire::PartAnswer SeriesTable::hold(Series& series, const request::Hold& hold) {
    if (series.parts.size() >= wire::kMaxHeldParts) {
        return {PartCode::kRefused};
    }
    series.keeper.hold(hold.part, hold.bytes);
    series.parts.insert(hold.part);
    effects_.emplace_back(series_effect::HoldPart{series.key, hold.part});
    return {};
}

wire::PartAnswer SeriesTable::drop(Series& series, const request::Drop& drop, Instant now) {
    if (!series.parts.contains(drop.part)) {
        return {};
    }
    if (!series.keeper.drop(drop.part, drop.is_forced, now)) {
        return {PartCode::kBusy};
    }
    series.parts.erase(drop.part);
    effects_.emplace_back(series_effect::SendPart{series.key, drop.part, true});
    return {};
}

wire::PartAnswer SeriesTable::keep_on_disk(Series& series, const request::KeepOnDisk& keep, Instant now) {
    SnapshotKeeper& keeper = series.keeper;
    series.has_resumed = true;
    keeper.keep_on_disk(keep.newest, keep.older);
    keeper.check_for_hang(now);
    const DiskJob* const job = keeper.running_job();
    return {job != nullptr && !job->is_cleanup() ? PartCode::kBusy : PartCode::kDone,
            keeper.is_write_due(keep.write_interval, now) ? 1U : 0U, wire::to_text(keeper.written())};
}

void SeriesTable::commit(Series& series, const request::Commit& commit) {
    series.keeper.commit(commit.snapshot, commit.terms);
    if (!is_temporary(series.key.directory) && !std::exchange(has_checked_signal_path_, true)) {
        effects_.emplace_back(series_effect::CheckSignalPath{});
    }
}

void SeriesTable::finish(Series& series, const request::Finish& finish) {
    if (std::exchange(series.finished, finish.snapshot) != finish.snapshot) {
        tell_job_of(series);
    }
    if (finish.free_bytes) {
        series.keeper.make_room_for_final_save(*finish.free_bytes);
    }
}

// On the node of rank 0, publishes a job note that says whether this training has finished. A training in a temporary
// directory gets a note without the directory. It still needs a note, so that a spare does not mistake an earlier
// training for the job's last one.
void SeriesTable::tell_job_of(const Series& series) {
    const auto named =
        std::ranges::find(first_series_, series.key, &std::pair<const wire::SeriesId, SeriesKey>::second);
    if (round_.first_rank != 0 || named == first_series_.end()) {
        return;
    }
    const std::string place = is_temporary(series.key.directory) ? "" : "\n" + series.key.directory;
    const std::string text = series.finished ? wire::to_text(series.finished) + place : "";
    effects_.emplace_back(
        series_effect::TellJob{{concat({kSeriesNotePrefix, std::to_string(named->first)}), text, round_.generation}});
}

wire::PartAnswer SeriesTable::preserve(Series& series, const request::Preserve& preserve) const {
    if (is_temporary(series.key.directory)) {
        return {PartCode::kRefused};
    }
    if (preserve.is_last_finite) {
        series.keeper.preserve_last_finite(preserve.snapshot);
    } else {
        series.keeper.preserve(preserve.snapshot);
    }
    return {.text = wire::to_text(series.keeper.preserved())};
}

void SeriesTable::observe(Series& series, const request::Observe& observe) {
    if (observe.note.empty()) {
        return;
    }
    std::set<wire::SnapshotId> wanted{series.keeper.written()};
    for (const wire::PartName& name : series.parts) {
        wanted.insert(name.snapshot);
    }
    series.observations.add(observe.part, observe.note, wanted);
    series.keeper.on_observed(observe.part.snapshot);
}

// ---- events of the agent ------------------------------------------------------------------------------------------

SeriesEffects SeriesTable::begin_round(SnapshotKeeper::Round round) {
    round_ = round;
    was_round_cut_short_ = false;
    for (auto& [key, series] : series_) {
        ++series.unused_rounds;
        series.has_resumed = false;
        series.missed_polls = 0;
        series.keeper.begin_round(round);
        if (series.keeper.is_job_cancelled()) {
            effects_.emplace_back(series_effect::KillJob{key});
        }
    }
    return take_effects();
}

SeriesEffects SeriesTable::on_long_wait(Instant now) {
    for (auto& [key, series] : series_) {
        series.keeper.on_long_wait();
        advance(series, now);
    }
    return take_effects();
}

void SeriesTable::on_worker_ended(const WorkerEnded& ended) {
    const bool has_failed = ended.signalled || ended.status != 0;
    was_round_cut_short_ = was_round_cut_short_ || ended.stopped || has_failed;
    const bool was_killed = ended.signalled && !ended.out_of_memory && is_sent_by_others(ended.status);
    if (has_failed && !ended.stopped && !was_killed && !series_.empty() &&
        last_words(ended.message, ended.stderr_tail).kind != Words::kPeerLost) {
        on_worker_failed();
    }
}

SeriesEffects SeriesTable::on_worker_event(const AgentEvent& event) {
    if (const auto* const started = std::get_if<WorkerStarted>(&event)) {
        finishers_.on_worker_started(*started);
    } else if (const auto* const ended = std::get_if<WorkerEnded>(&event)) {
        const std::set<SeriesKey> unsafe = finishers_.on_worker_ended(*ended);
        for (const auto& [id, key] : first_series_) {
            if (unsafe.contains(key) && !is_temporary(key.directory)) {
                effects_.emplace_back(series_effect::TellJob{
                    {concat({kUnsafeEndNotePrefix, std::to_string(id)}), key.directory, round_.generation}});
            }
        }
    }
    return take_effects();
}

void SeriesTable::on_worker_failed() {
    for (auto& [key, series] : series_) {
        series.keeper.loads().on_worker_failed();
    }
}

SeriesEffects SeriesTable::on_notice(Duration left, Instant now) {
    for (auto& [key, series] : series_) {
        series.keeper.on_notice(left, now);
        advance(series, now);
    }
    return take_effects();
}

SeriesEffects SeriesTable::on_stopping(Instant now) {
    announce_end();
    const StopLimits& limits = settings_.limits;
    const Duration left = grace_before_limit(limits.shutdown_timeout, limits.ends_at.value_or(now) - now);
    for (auto& [key, series] : series_) {
        series.keeper.on_leaving(left, now);
        advance(series, now);
    }
    return take_effects();
}

// Releases the owner files, which would lock the new launch out of its own training. If the new launch has already
// taken a training over, the old series can never be written again, so it is forgotten and a new one can be created.
SeriesEffects SeriesTable::on_other_launch() {
    first_series_.clear();
    last_resumed_.reset();
    for (auto& [key, series] : series_) {
        series.finished = {};
        series.last_generation = 0;
        if (series.is_taken_over) {
            effects_.emplace_back(series_effect::ForgetSeries{key});
        } else if (std::exchange(series.has_owner_file, false)) {
            effects_.emplace_back(series_effect::ReleaseOwnership{key});
        }
    }
    std::erase_if(series_, [](const auto& entry) { return entry.second.is_taken_over; });
    return take_effects();
}

std::vector<SeriesKey> SeriesTable::unused_series_in_memory() const {
    std::vector<SeriesKey> keys;
    for (const auto& [key, series] : series_) {
        if (series.unused_rounds > 0 && !series.parts.empty()) {
            keys.push_back(key);
        }
    }
    return keys;
}

SeriesEffects SeriesTable::retire(const SeriesKey& key, Instant now) {
    Series& series = series_.at(key);
    series.keeper.set_retiring(true);
    advance(series, now);
    return take_effects();
}

// ---- events of the disk -------------------------------------------------------------------------------------------

SeriesEffects SeriesTable::on_progress(const SeriesKey& key, std::uint64_t bytes_done, Instant now) {
    Series& series = series_.at(key);
    series.keeper.on_progress(bytes_done, now);
    advance(series, now);
    return take_effects();
}

SeriesEffects SeriesTable::on_job_ended(const SeriesKey& key, const std::string& error, Instant now) {
    Series& series = series_.at(key);
    series.keeper.on_job_ended(error, now);
    advance(series, now);
    return take_effects();
}

SeriesEffects SeriesTable::on_taken_over(const SeriesKey& key, Instant now) {
    Series& series = series_.at(key);
    series.is_taken_over = true;
    series.keeper.stop_writing();
    advance(series, now);
    effects_.emplace_back(SnapshotKeeper::Warning{
        concat({"another job has taken over the training in ", printable(key.directory),
                " while this one gave no sign of life; this node writes no more snapshots there"})});
    return take_effects();
}

// ---- the end ------------------------------------------------------------------------------------------------------

// A note overrides what this node knows of a training only if it is from a later round than the last one in which this
// node's own workers used that training.
void SeriesTable::on_job_succeeded(std::vector<wire::JobNote> notes, Instant now) {
    note_unsafe_ends(notes);
    std::ranges::sort(notes, {}, &wire::JobNote::time);
    for (const wire::JobNote& note : notes) {
        std::string_view key = note.key;
        std::uint64_t id = 0;
        if (!wire::take_field(key, kSeriesNotePrefix, id)) {
            continue;
        }
        const wire::SnapshotId finished = wire::snapshot_in_name(note.text).value_or(wire::SnapshotId());
        if (const std::size_t line = note.text.find('\n'); finished && line != std::string::npos) {
            first_series_.try_emplace(wire::SeriesId{id}, SeriesKey{note.text.substr(line + 1), finished.key});
        }
        if (const auto known = first_series_.find(wire::SeriesId{id}); known != first_series_.end()) {
            Series& series = series_of(known->second, now);
            series.finished = note.generation > series.last_generation ? finished : series.finished;
        }
        if (last_series() == nullptr || note.generation > last_series()->last_generation) {
            has_job_finished_last_ = static_cast<bool>(finished);
        }
    }
}

// An unsafe end no longer counts if a later round has opened that training again.
void SeriesTable::note_unsafe_ends(const std::vector<wire::JobNote>& notes) {
    for (const wire::JobNote& note : notes) {
        if (!note.key.starts_with(kUnsafeEndNotePrefix)) {
            continue;
        }
        const std::string series_key = concat({kSeriesNotePrefix, note.key.substr(kUnsafeEndNotePrefix.size())});
        const auto latest = std::ranges::find(notes, series_key, &wire::JobNote::key);
        if ((latest == notes.end() || latest->generation <= note.generation) && !std::exchange(has_unsafe_end_, true)) {
            effects_.emplace_back(SnapshotKeeper::Warning{
                concat({"the job has succeeded, but a process that had finished the training was not seen to exit with "
                        "0, so the snapshots stay in ",
                        printable(note.text), "; the same command gets the final state from them"}),
                true, wire::EventKind::kSaid});
        }
    }
}

// Deletes the snapshots of finished trainings only if the job has succeeded, its last training has finished, and no end
// was unsafe. Otherwise the next launch needs the other trainings' snapshots to get past them. If the job has succeeded
// without this node, the node's parts are from the middle of the training, so they are not written.
SeriesEffects SeriesTable::end(bool has_job_succeeded, Instant now) {
    announce_end();
    const bool is_last_finished = last_series() == nullptr || last_series()->finished;
    has_program_finished_ = has_job_succeeded && !has_unsafe_end_ && has_job_finished_last_.value_or(is_last_finished);
    // This series' disk job also removes the files of all other finished trainings that have no job running.
    Series* remover = nullptr;
    DiskJob removal;
    for (auto& [key, series] : series_) {
        if (has_program_finished_ && series.finished) {
            series.keeper.remove_all_and_end(series.finished);
            if (std::optional<DiskJob> job = series.keeper.start_job(now); job && remover == nullptr) {
                remover = &series;
                removal = std::move(*job);
            } else if (job) {
                removal.further_removals.push_back(std::move(*job));
                series.keeper.on_job_ended("", now);
            }
        } else if (has_job_succeeded && was_round_cut_short_) {
            series.keeper.stop_writing();
        } else {
            series.keeper.write_all_and_end();
        }
        advance(series, now);
    }
    if (remover != nullptr) {
        start_job(*remover, std::move(removal));
    }
    return take_effects();
}

SeriesEffects SeriesTable::close(Instant now) {
    for (auto& [key, series] : series_) {
        series.keeper.on_job_ended("the disk was not waited for any longer", now);
        series.keeper.stop_writing();
        advance(series, now);
    }
    return take_effects();
}

void SeriesTable::announce_end() {
    for (const auto& [key, series] : series_) {
        if (series.has_owner_file && !has_announced_end_) {
            effects_.emplace_back(series_effect::AnnounceEnd{key});
        }
    }
    has_announced_end_ = true;
}

// ---- questions ----------------------------------------------------------------------------------------------------

std::string SeriesTable::closing_line() const {
    std::string line;
    for (const auto& [key, series] : series_) {
        if (!is_temporary(key.directory) && (line.empty() || key == last_resumed_)) {
            line = series.keeper.closing_line();
        }
    }
    return has_program_finished_ ? "" : line;
}

const SnapshotKeeper* SeriesTable::keeper_of(const SeriesKey& key) const {
    const auto found = series_.find(key);
    return found != series_.end() ? &found->second.keeper : nullptr;
}

const SnapshotKeeper* SeriesTable::last_resumed() const {
    return last_resumed_ ? keeper_of(*last_resumed_) : nullptr;
}

std::optional<Duration> SeriesTable::time_since_resume(Instant now) const {
    const Series* const last = last_series();
    const bool is_running = last != nullptr && last->has_resumed && !last->finished;
    return is_running ? std::optional(now - last_resumed_at_) : std::nullopt;
}

SavedWork SeriesTable::saved_work(bool has_job_succeeded) const {
    const Series* const last = last_series();
    if (last == nullptr || (has_job_succeeded && last->finished && !has_unsafe_end_) ||
        is_temporary(last->key.directory)) {
        return {};
    }
    return last->keeper.saved_work();
}

const SeriesTable::Series* SeriesTable::last_series() const {
    return last_resumed_ ? &series_.at(*last_resumed_) : nullptr;
}

bool SeriesTable::is_temporary(const std::string& directory) const {
    return directory.starts_with(settings_.temporary_directory + "/");
}

// ---- effects ------------------------------------------------------------------------------------------------------

SeriesTable::Series& SeriesTable::series_of(const SeriesKey& key, Instant now) {
    if (const auto found = series_.find(key); found != series_.end()) {
        return found->second;
    }
    return series_.emplace(key, Series{key, SnapshotKeeper(key.directory, settings_.limits, round_, now)})
        .first->second;
}

// Turns what the keeper has decided into effects.
void SeriesTable::advance(Series& series, Instant now) {
    if (series.keeper.is_job_cancelled()) {
        effects_.emplace_back(series_effect::KillJob{series.key});
    }
    if (std::optional<DiskJob> job = series.keeper.start_job(now)) {
        start_job(series, std::move(*job));
    }
    const bool may_be_reopened = !series.finished && series.unused_rounds == 1;
    if (series.keeper.has_retired() && !may_be_reopened && !series.is_taken_over &&
        std::exchange(series.has_owner_file, false)) {
        effects_.emplace_back(series_effect::ReleaseOwnership{series.key});
    }
    for (SnapshotKeeper::Warning& warning : series.keeper.take_warnings()) {
        effects_.emplace_back(std::move(warning));
    }
}

void SeriesTable::start_job(Series& series, DiskJob job) {
    for (auto& [rank, text] : series.observations.of_all_ranks(job.subject)) {
        job.small_files.push_back({wire::observations_name({job.subject, rank}), std::move(text)});
    }
    if (job.kind == DiskJob::Kind::kFree) {
        for (const wire::PartName& name : std::exchange(series.parts, {})) {
            job.parts.push_back({name});
        }
    }
    effects_.emplace_back(series_effect::StartJob{series.key, std::move(job)});
}

SeriesEffects SeriesTable::take_effects() {
    return std::exchange(effects_, {});
}

}  // namespace ddl::core
