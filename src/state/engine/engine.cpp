#include "state/engine/engine.hpp"

#include <poll.h>

#include <stdexcept>
#include <utility>

#include "base/concat.hpp"
#include "ddlaunch/report.hpp"
#include "state/engine/check_notes.hpp"
#include "state/engine/finish.hpp"
#include "state/engine/refusal.hpp"
#include "state/memory/device_memory.hpp"
#include "worker/agent_link.hpp"
#include "worker/planned_stop.hpp"
#include "worker/rounds.hpp"

namespace ddl::state {
namespace {

using ddlaunch::SnapshotPart;
using ddlaunch::Store;
using wire::PartAction;
using SnapshotClock = worker::Deadline::Clock;

constexpr std::chrono::milliseconds kLookAtRound(20);
constexpr std::chrono::seconds kLongestClose(2);
constexpr std::chrono::seconds kLongestStop(2);
constexpr int kBuffersPerPart = 2;

// The number of unfinished trainings in this process. await_stop() lets a planned stop proceed only if there is no
// other, because an engine cannot know whether another still has to take its snapshot.
std::atomic<int> running_snapshots = 0;

}  // namespace

SnapshotEngine::SnapshotEngine(const ddlaunch::World& world, std::optional<ddlaunch::Round> round,
                               const std::string& directory, const ddlaunch::SnapshotOptions& options)
    : session_(world, directory, options),
      is_enabled_(world.source == ddlaunch::WorldSource::kDdlaunch && debug_snapshot().empty() &&
                  session_.agent.is_served()),
      round_(std::move(round)) {
}

SnapshotEngine::~SnapshotEngine() {
    background_.reset();
    running_snapshots -= is_unfinished_ ? 1 : 0;
    session_.link.hurry();
    const worker::Deadline end(kLongestClose);
    while (copier_ && !is_abandoned_ && !is_round_broken() && !end.passed() && copier_->await(kLookAtRound).is_busy) {
    }
}

std::optional<Store> SnapshotEngine::store_for_resume(const WaitLimit& limit) {
    return round_ && session_.world.world_size > 1 ? std::optional(round_->store({limit.timeout}))
                                                   : connect(limit.timeout);
}

void SnapshotEngine::start_without_agent() {
    has_resumed_ = true;
}

Resumed SnapshotEngine::fetch(wire::SeriesId series, ResumeRules rules, const std::optional<Store>& store,
                              const WaitLimit& limit) {
    if (session_.world.local_world_size < session_.world.world_size && !server_) {
        server_.emplace(session_);
    }
    const Contact contact = server_ ? server_->contact() : Contact{random_word(), 0, 0, {}};
    rules.any_world_size = session_.options.any_world_size && fixed_size_cause_.empty();
    rules.fixed_size_cause = fixed_size_cause_;
    session_.size_notes.open(series, rules);
    return resume_snapshot(session_, contact, store, std::move(rules), limit);
}

std::unique_ptr<LoadedSnapshot> SnapshotEngine::start(Resumed resumed, const std::optional<Store>& store,
                                                      const WaitLimit& limit) {
    const ddlaunch::World& world = session_.world;
    const auto exchange = [&](const std::optional<Store>& own, const char* thread) {
        return Exchange(prefixed(own, resumed.task.next, thread), world.rank, world.world_size);
    };
    has_resumed_ = true;
    next_ = resumed.task.next;
    observed_snapshot_ = resumed.task.chosen;
    fetched_notes_ = std::move(resumed.fetched_notes);
    planned_stop_ = worker::planned_stop_reached();
    Exchange for_pacer = exchange_for("pacer", limit);
    const wire::SnapshotId& chosen = resumed.task.chosen;
    const std::optional<Store> for_load = session_.uses_pieces && chosen ? store : std::nullopt;
    copier_.emplace(session_, resumed.task, exchange(round_ || for_load ? connect(limit.timeout) : store, "copier"));
    eviction_.emplace(session_);
    pacer_.emplace(session_, *copier_, std::move(for_pacer));
    ++running_snapshots;
    is_unfinished_ = true;
    deferred_signals_ = DeferredSignals::share();
    if (!chosen) {
        return nullptr;
    }
    if (resumed.task.can_preserve) {
        to_preserve_ = resumed.task.preserved ? resumed.task.preserved : chosen;
    }
    loading_.emplace(session_, resumed.task, for_load, limit);
    // A snapshot from another world size is not copied to new second holders, so a fresh snapshot is taken at once.
    is_due_at_once_ = session_.uses_pieces && chosen.world_size != next_.world_size;
    auto snapshot = std::make_unique<LoadedSnapshot>(session_, resumed, for_load, limit);
    for (const SnapshotPart part : {SnapshotPart::kOwn, SnapshotPart::kReplicated}) {
        session_.pool.expect(index_of(part), writes(part) ? snapshot->bytes(part).size() : 0);
    }
    return snapshot;
}

Exchange SnapshotEngine::exchange_for(const char* thread, const WaitLimit& limit) const {
    return {prefixed(connect(limit.timeout), next_, thread), session_.world.rank, session_.world.world_size};
}

void SnapshotEngine::protect_loaded(bool is_on) noexcept {
    if (copier_) {
        copier_->protect_resumed(is_on);
    }
}

std::string SnapshotEngine::preserve_loaded() {
    if (!to_preserve_ || session_.agent.preserve(to_preserve_) != to_preserve_) {
        return "";
    }
    const std::string step = std::to_string(to_preserve_.step);
    return concat({"fix the cause, then go back to the preserved snapshot with --resume=", step});
}

bool SnapshotEngine::due(std::uint64_t step) noexcept {
    if (!pacer_) {
        if (is_enabled_ && !std::exchange(is_abandoned_, true)) {
            warn_of_snapshots("none is due before resume() has been called");
        }
        return false;
    }
    // The interfaces with named state count their steps themselves, since they may ask for each micro-batch.
    if (!session_.uses_pieces) {
        count_first_step();
    }
    if (loading_) {
        mark_loaded();
    }
    if (draft_ && step > next_.step) {
        refuse_unconfirmed_copy();
    }
    if (rehearsed_steps_) {
        rehearse(step);
        return false;
    }
    if (stop_step_ && step > *stop_step_) {
        stop_step_.reset();
        worker::pass_planned_stop();
    }
    const std::uint64_t stop = worker::planned_stop_at(step);
    const bool is_stop = stop != 0 && std::exchange(planned_stop_, stop) != stop;
    is_due_at_once_ = pacer_->is_due(step) || is_due_at_once_;
    stop_step_ = is_stop ? std::optional(step) : stop_step_;
    if (!is_stop && (!is_due_at_once_ || copier_->protects_resumed())) {
        return false;
    }
    is_due_at_once_ = false;
    if (is_stop && worker::is_stop_a_rehearsal()) {
        rehearsed_steps_ = 0;
        stop_hold_.emplace();
    }
    due_step_ = step;
    stalled_since_ = SnapshotClock::now();
    return true;
}

// Counts the steps after the snapshot for `ddlaunch restart`, and lets the stop proceed after kCheckedSteps of them. No
// further snapshot is due in this round, because the resume must repeat these steps to compare them. The function
// counts calls with a higher step, since step numbers may have gaps.
void SnapshotEngine::rehearse(std::uint64_t step) noexcept {
    // This call reports the step to the agent.
    static_cast<void>(worker::planned_stop_at(step));
    if (stop_hold_ && std::exchange(stop_step_, step) < step && ++*rehearsed_steps_ == kCheckedSteps) {
        stop_hold_.reset();
        if (worker::pass_planned_stop()) {
            await_end();
        }
    }
}

void SnapshotEngine::begin(std::uint64_t step, const std::function<void()>& prepare) {
    refuse_unconfirmed_copy();
    if (!has_resumed_ || (is_enabled_ && !pacer_) || draft_) {
        throw std::invalid_argument(draft_ ? "snapshots: call done() before the next begin()"
                                           : "snapshots: call resume() on all ranks before taking one");
    }
    if (is_enabled_ && !is_running()) {
        throw std::invalid_argument("snapshots: a forked child cannot take one");
    }
    if (step < next_.step) {
        throw std::invalid_argument(concat({"snapshots: step ", std::to_string(step), " comes after step ",
                                            std::to_string(next_.step), ", but steps must not decrease"}));
    }
    const SnapshotClock::time_point called = SnapshotClock::now();
    if (is_enabled_) {
        mark_loaded();
        const std::uint64_t folder_bytes = await_copier().folder_bytes;
        folder_bytes_ = folder_bytes > 0 ? std::optional(folder_bytes) : folder_bytes_;
        prepare();
        pacer_->on_begin();
    }
    const bool is_stop_put_off = stop_step_ && due_step_ == stop_step_ && step > *stop_step_;
    const bool was_due = std::exchange(due_step_, std::nullopt) == step;
    stalled_since_ = SnapshotClock::now() - (called - (was_due ? stalled_since_ : called));
    if (is_stop_put_off) {
        stop_step_ = step;
        // This call reports the step to the agent.
        static_cast<void>(worker::planned_stop_at(step));
    }
    next_.step = step;
    is_due_at_once_ = false;
    observed_snapshot_ = next_;
    fetched_notes_.clear();
    taken_ = std::min(taken_ + 1, kBuffersPerPart + 1);
    const auto now = std::chrono::system_clock::now().time_since_epoch() / std::chrono::milliseconds(1);
    draft_ = SnapshotDraft{step, static_cast<std::uint64_t>(now), stop_step_ == step};
}

bool SnapshotEngine::writes(SnapshotPart part) const noexcept {
    return is_enabled_ && (part == SnapshotPart::kOwn || is_first_on_node(session_.world));
}

void SnapshotEngine::write(SnapshotPart part, const std::vector<std::string_view>& buffers) {
    if (SnapshotDraft::Part* const open = open_part(part)) {
        add_to_draft([open, &buffers](DeviceMemory& memory) { memory.append(*open->buffer, buffers); });
    }
}

// Before a stop, the own part is copied synchronously, since no step follows that a copy could overlap. The replicated
// part still goes to the background thread then, so that the node's ranks share the work of copying it.
void SnapshotEngine::write_async(SnapshotPart part, const std::vector<std::string_view>& buffers) {
    const bool is_own = part == SnapshotPart::kOwn;
    open_part(part);
    if (is_overlap_unsafe_ || copy_way().is_plain() || (is_own && draft_->is_before_stop)) {
        write(part, buffers);
    } else if (is_enabled_ && draft_->failure.empty()) {
        SnapshotDraft::Part& planned = draft_->parts[is_own ? 0 : 1];
        add_to_draft([&planned, &buffers](DeviceMemory& memory) { plan_copies(planned, buffers, memory); });
    }
}

// Returns the staging folder for the part's files. An empty buffer first releases its pages, so that the files can use
// that memory until they are moved into the buffer.
std::string SnapshotEngine::folder(SnapshotPart part) {
    SnapshotDraft::Part* const open = open_part(part);
    std::unique_ptr<StagingFolder>& folder = open != nullptr ? open->folder : ignored_folders_.emplace_back();
    if (open != nullptr && open->buffer->size() == 0) {
        open->buffer->release();
    }
    if (!folder) {
        const auto ranks = static_cast<std::uint64_t>(session_.world.local_world_size);
        const auto bytes = folder_bytes_ ? std::optional(*folder_bytes_ * ranks) : std::nullopt;
        folder = std::make_unique<StagingFolder>(session_.agent, next_, bytes);
    }
    return folder->path();
}

bool SnapshotEngine::done() {
    const bool is_before_stop = open_draft().is_before_stop;
    try {
        refuse_aborted_results(next_.step, is_enabled_);
        if (session_.uses_pieces) {
            attach_tables();
        }
        start_planned_copies();
    } catch (const std::exception& error) {
        abandon(error.what());
        throw;
    }
    const std::chrono::nanoseconds stall = SnapshotClock::now() - stalled_since_;
    draft_->stalled_at = std::chrono::system_clock::now().time_since_epoch() - stall;
    if (has_unconfirmed_copy()) {
        stall_before_overlap_ = stall;
    } else {
        submit();
    }
    return is_before_stop;
}

void SnapshotEngine::wait_copied() {
    if (has_unconfirmed_copy()) {
        stalled_since_ = SnapshotClock::now();
        background_->confirm(DeviceMemory::Ways::kFastOrPlain);
        submit();
    }
}

void SnapshotEngine::abandon(const std::string& reason) {
    fail_draft(reason.empty() ? "the program has abandoned it" : reason);
}

bool SnapshotEngine::wait() {
    refuse_unconfirmed_copy();
    return is_running() && await_copier().counts;
}

void SnapshotEngine::finish() {
    refuse_unconfirmed_copy();
    if (is_running()) {
        mark_loaded();
        await_copier();
        wire::ProgressPage& page = worker::progress_page();
        page.snapshot.finished = page.steps.asked.load();
        finish_at_agent(session_.agent, session_.world.generation, next_);
        session_.size_notes.on_finished();
        running_snapshots -= std::exchange(is_unfinished_, false) ? 1 : 0;
    }
}

void SnapshotEngine::observe(const std::string& note) {
    if (is_running() && observed_snapshot_) {
        session_.agent.observe(observed_part(), note);
    }
}

void SnapshotEngine::add_check_time(std::chrono::nanoseconds time) noexcept {
    const bool is_within_stall = due_step_ || (draft_ && !has_unconfirmed_copy());
    if (taken_ > 0 && !is_within_stall) {
        check_time_ += time;
    }
}

void SnapshotEngine::exclude_wait(std::chrono::nanoseconds time) noexcept {
    stalled_since_ += time;
}

std::string SnapshotEngine::observed() const {
    if (!is_running() || !observed_snapshot_) {
        return "";
    }
    return fetched_notes_.empty() ? notes_on_this_node(session_.agent, observed_part()) : fetched_notes_;
}

void SnapshotEngine::expect_sum(SnapshotPart part, const ExpectedSum& sum) {
    open_draft().parts[part == SnapshotPart::kOwn ? 0 : 1].expected.push_back(sum);
}

void SnapshotEngine::use_pieces() {
    if (!has_resumed_) {
        session_.uses_pieces = true;
    }
}

void SnapshotEngine::explain_fixed_size(std::string cause) {
    fixed_size_cause_ = std::move(cause);
}

void SnapshotEngine::set_pieces(SnapshotPart part, unsigned section, std::span<const Piece> pieces) {
    if (!session_.uses_pieces) {
        throw std::invalid_argument("snapshots: call use_pieces() before resume()");
    }
    for (const Piece& piece : pieces) {
        if ((piece.kind == PieceKind::kReplicated) != (part == SnapshotPart::kReplicated)) {
            throw std::invalid_argument(concat({"snapshots: the piece ", piece.name, " belongs in the other part"}));
        }
    }
    if (const Result<void> set = tables_[static_cast<std::size_t>(part)].set(section, pieces); !set) {
        throw std::invalid_argument("snapshots: " + set.error().message);
    }
}

// While the load is open, all ranks agree on the result. Afterwards the call is no longer collective, and a rank whose
// state does not fit ends the job by itself.
void SnapshotEngine::agree_on_fit(const std::string& misfit) {
    if (loading_) {
        loading_->agree_on_fit(misfit);
    } else if (!misfit.empty()) {
        ddlaunch::do_not_retry("snapshots: " + misfit);
        throw Misfit("snapshots: " + misfit);
    }
}

bool SnapshotEngine::is_round_broken() const {
    return round_ && ddlaunch::detail::RoundAccess::is_broken(*round_);
}

// Returns false in a forked child, which has none of the engine's threads.
bool SnapshotEngine::is_running() const {
    return copier_ && owner_ == ::getpid();
}

// Opens a new connection to the store. A job with a single rank needs none.
std::optional<Store> SnapshotEngine::connect(Store::Timeout timeout) const {
    return session_.world.world_size == 1 ? std::nullopt : std::optional(session_.world.connect_store({timeout}));
}

WaitLimit SnapshotEngine::limit_of(Store::Timeout timeout) const {
    WaitLimit limit{round_ ? &*round_ : nullptr};
    limit.timeout = timeout.count() < 0 ? limit.timeout : timeout;
    return limit;
}

wire::PartName SnapshotEngine::observed_part() const {
    return {observed_snapshot_, static_cast<std::uint64_t>(session_.world.rank)};
}

Copier::Progress SnapshotEngine::await_copier() {
    session_.link.hurry();
    for (;;) {
        const Copier::Progress progress = copier_->await(kLookAtRound);
        WaitLimit{round_ ? &*round_ : nullptr}.check_round();
        if (!progress.is_busy) {
            return progress;
        }
    }
}

void SnapshotEngine::mark_loaded() noexcept {
    if (loading_ && owner_ == ::getpid()) {
        loading_->close();
        loading_.reset();
    }
    if (eviction_) {
        eviction_->on_loaded();
    }
}

SnapshotDraft& SnapshotEngine::open_draft() {
    if (!draft_ || has_unconfirmed_copy()) {
        throw std::invalid_argument("snapshots: call begin() first");
    }
    return *draft_;
}

std::uint64_t SnapshotEngine::index_of(SnapshotPart part) const {
    return static_cast<std::uint64_t>(part == SnapshotPart::kOwn ? session_.world.rank : session_.world.world_size);
}

// Returns the draft's part, and gives it a buffer if it has none. Returns null if writes to the part are discarded:
// snapshots are disabled, the draft has failed, or another rank of this node writes the replicated part.
SnapshotDraft::Part* SnapshotEngine::open_part(SnapshotPart which) {
    const bool is_own = which == SnapshotPart::kOwn;
    SnapshotDraft::Part& part = open_draft().parts[is_own ? 0 : 1];
    if (!is_enabled_ || !draft_->failure.empty() || !(is_own || is_first_on_node(session_.world))) {
        return nullptr;
    }
    if (!part.buffer) {
        part.buffer = session_.pool.take(index_of(which));
    }
    return &part;
}

// Adds the tables of named pieces to the draft. A part with a table gets a buffer even if nothing was written to it,
// which happens when all its shards are empty.
void SnapshotEngine::attach_tables() {
    for (const SnapshotPart part : {SnapshotPart::kOwn, SnapshotPart::kReplicated}) {
        const auto index = static_cast<std::size_t>(part);
        draft_->parts[index].table = tables_[index];
        if (!tables_[index].empty()) {
            open_part(part);
        }
    }
}

// Runs `add`, which copies state into the draft. A lack of space or a copy that the driver refuses only fails this
// snapshot. Any other exception also reaches the program.
void SnapshotEngine::add_to_draft(const std::function<void(DeviceMemory&)>& add) try {
    DeviceMemory memory;
    add(memory);
    exclude_wait(memory.time_waited());
} catch (const NoRoom& error) {
    draft_->failure = error.what();
} catch (const CopyFailed& error) {
    draft_->failure = error.what();
} catch (const std::exception& error) {
    fail_draft(error.what());
    throw;
}

bool SnapshotEngine::has_unconfirmed_copy() const {
    return background_ && background_->is_unconfirmed() && is_running();
}

void SnapshotEngine::start_planned_copies() try {
    if (!prepare_background_copy(*draft_)) {
        return;
    }
    if (!background_) {
        background_.emplace(session_.agent.socket() + std::to_string(next_.nonce), session_.world.local_rank,
                            session_.world.local_world_size);
    }
    draft_->is_closing = &session_.is_closing;
    draft_->is_overlap_unsafe = &is_overlap_unsafe_;
    background_->start(*draft_);
    // Before a stop, no step follows that the copy could overlap, so wait for the copy right away.
    if (draft_->is_before_stop) {
        background_->confirm(DeviceMemory::Ways::kFastOrPlain);
    }
} catch (const CopyFailed& error) {
    draft_->failure = error.what();
}

bool SnapshotEngine::cancel_unconfirmed_copy() {
    const bool is_unconfirmed = has_unconfirmed_copy();
    if (is_unconfirmed) {
        stalled_since_ = SnapshotClock::now();
        background_->cancel();
    }
    return is_unconfirmed;
}

void SnapshotEngine::refuse_unconfirmed_copy() {
    if (cancel_unconfirmed_copy()) {
        refuse_overlap(*draft_, "the program has gone on without wait_copied()");
        submit();
    }
}

void SnapshotEngine::fail_draft(const std::string& reason) {
    cancel_unconfirmed_copy();
    if (draft_ && (!is_enabled_ || is_running())) {
        draft_->failure = reason;
        submit();
    }
}

// Hands the draft and its measured stall to the copier. For the first use of each buffer, the time for allocating and
// pinning pages is subtracted from the stall, because later snapshots will not have that cost.
void SnapshotEngine::submit() {
    SnapshotDraft whole = std::move(open_draft());
    whole.fixed_size_cause = fixed_size_cause_;
    draft_.reset();
    ignored_folders_.clear();
    if (!is_enabled_) {
        return;
    }
    whole.stall = std::exchange(stall_before_overlap_, {}) + (SnapshotClock::now() - stalled_since_);
    worker::progress_page().snapshot.stalled += static_cast<std::uint64_t>(whole.stall.count() / 1000);
    if (taken_ <= kBuffersPerPart) {
        whole.stall -= std::min(whole.growth_time(), whole.stall);
    }
    whole.stall += std::exchange(check_time_, {});
    is_abandoned_ = !whole.failure.empty();
    report_end_of_snapshot();
    copier_->submit(std::move(whole));
    pacer_->on_done();
}

// Holds the program after the snapshot for a planned stop, because any further steps would be lost.
void SnapshotEngine::await_stop() {
    if (stop_step_ != next_.step) {
        return;
    }
    await_copier();
    if (running_snapshots == (is_unfinished_ ? 1 : 0) && worker::pass_planned_stop()) {
        await_end();
    }
}

// Waits up to kLongestStop for the agent to end this process. A signal that the program handles ends the wait early.
void SnapshotEngine::await_end() const noexcept {
    const worker::Deadline end(kLongestStop);
    while (!end.passed() && !is_round_broken()) {
        const std::uint32_t deferred = DeferredSignals::count();
        if (::poll(nullptr, 0, kLookAtRound.count()) != 0 && DeferredSignals::count() == deferred) {
            return;
        }
    }
}

}  // namespace ddl::state
