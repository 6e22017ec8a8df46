#include "ddlaunch/snapshots.hpp"

#include <poll.h>
#include <unistd.h>

#include <atomic>
#include <cstdlib>
#include <stdexcept>
#include <utility>

#include "base/concat.hpp"
#include "ddlaunch/report.hpp"
#include "state/api/access.hpp"
#include "state/api/snapshot.hpp"
#include "state/engine/background_copy.hpp"
#include "state/engine/deferred_signals.hpp"
#include "state/engine/open_load.hpp"
#include "state/engine/pacer.hpp"
#include "state/engine/part_eviction.hpp"
#include "state/engine/part_transfer.hpp"
#include "state/memory/device_memory.hpp"
#include "worker/agent_link.hpp"
#include "worker/planned_stop.hpp"
#include "worker/rounds.hpp"

namespace ddlaunch {
namespace {

namespace state = ddl::state;
namespace worker = ddl::worker;
using ddl::wire::PartAction;
using SnapshotClock = worker::Deadline::Clock;

constexpr std::chrono::milliseconds kLookAtRound(20);
constexpr std::chrono::seconds kLongestClose(2);
constexpr std::chrono::seconds kLongestStop(2);
constexpr int kBuffersPerPart = 2;
constexpr std::size_t kMaxObservedBytes = 16384;

// With several, none knows whether it is the last to be taken before a stop.
std::atomic<int> running_snapshots = 0;

}  // namespace

struct __attribute__((visibility("hidden"))) Snapshots::State {
    State(const World& world, const std::string& directory, const SnapshotOptions& options)
        : session(world, directory, options),
          is_enabled(world.source == WorldSource::kDdlaunch && session.agent.is_served()) {
    }
    State(const State&) = delete;
    State& operator=(const State&) = delete;
    ~State() {
        background.reset();
        running_snapshots -= pacer ? 1 : 0;
        session.link.hurry();
        const worker::Deadline end(kLongestClose);
        while (copier && !is_abandoned && !is_round_broken() && !end.passed() && copier->await(kLookAtRound).is_busy) {
        }
    }

    [[nodiscard]] bool is_round_broken() const {
        return round && detail::RoundAccess::is_broken(*round);
    }

    [[nodiscard]] bool is_running() const {  // a forked child has none of the threads
        return copier && owner == ::getpid();
    }

    // A connection of its own.
    [[nodiscard]] std::optional<Store> connect(Store::Timeout timeout) const {
        return session.world.world_size == 1 ? std::nullopt : std::optional(session.world.connect_store({timeout}));
    }

    [[nodiscard]] state::WaitLimit limit_of(Store::Timeout timeout) const {
        state::WaitLimit limit{round ? &*round : nullptr};
        limit.timeout = timeout.count() < 0 ? limit.timeout : timeout;
        return limit;
    }

    // Returns the store through which the ranks agree on their resume.
    const std::optional<Store>& choose_training(const state::WaitLimit& limit) {
        if (!training) {
            resume_store = round && session.world.world_size > 1 ? std::optional(round->store({limit.timeout}))
                                                                 : connect(limit.timeout);
            training.emplace(session, program, resume_store, limit);
        }
        return resume_store;
    }

    [[nodiscard]] ddl::wire::PartName observed_part() const {
        return {observed_snapshot, static_cast<std::uint64_t>(session.world.rank)};
    }

    state::Copier::Progress await_copier() {
        session.link.hurry();
        for (;;) {
            const state::Copier::Progress progress = copier->await(kLookAtRound);
            state::WaitLimit{round ? &*round : nullptr}.check_round();
            if (!progress.is_busy) {
                return progress;
            }
        }
    }

    void note_loaded() noexcept {
        if (loading && owner == ::getpid()) {
            loading->close();
            loading.reset();
        }
        if (eviction) {
            eviction->on_loaded();
        }
    }

    state::SnapshotDraft& open_draft() {
        if (!draft || has_unconfirmed_copy()) {
            throw std::invalid_argument("snapshots: call begin() first");
        }
        return *draft;
    }

    [[nodiscard]] std::uint64_t index_of(SnapshotPart part) const {
        return static_cast<std::uint64_t>(part == SnapshotPart::kOwn ? session.world.rank : session.world.world_size);
    }

    // Null: nothing is kept of what is written.
    state::SnapshotDraft::Part* open_part(SnapshotPart which) {
        const bool is_own = which == SnapshotPart::kOwn;
        state::SnapshotDraft::Part& part = open_draft().parts[is_own ? 0 : 1];
        if (!is_enabled || !draft->failure.empty() || !(is_own || state::is_first_on_node(session.world))) {
            return nullptr;
        }
        if (!part.buffer) {
            part.buffer = session.pool.take(index_of(which));
        }
        return &part;
    }

    // A part whose shards are all empty has a table, but no bytes.
    void attach_tables() {
        for (const SnapshotPart part : {SnapshotPart::kOwn, SnapshotPart::kReplicated}) {
            const auto index = static_cast<std::size_t>(part);
            draft->parts[index].table = tables[index];
            if (!tables[index].empty()) {
                open_part(part);
            }
        }
    }

    // A lack of room only costs the snapshot.
    void add_to_draft(const std::function<void(state::DeviceMemory&)>& add) try {
        state::DeviceMemory memory;
        add(memory);
        stalled_since += memory.time_waited();  // the program would have waited for that work later
    } catch (const state::NoRoom& error) {
        draft->failure = error.what();
    } catch (const std::exception& error) {
        fail_draft(error.what());
        throw;
    }

    [[nodiscard]] bool has_unconfirmed_copy() const {
        return background && background->is_unconfirmed() && is_running();
    }

    void start_planned_copies() {
        if (!prepare_background_copy(*draft)) {
            return;
        }
        if (!background) {
            background.emplace(session.agent.socket() + std::to_string(next.nonce), session.world.local_rank,
                               session.world.local_world_size);
        }
        draft->is_closing = &session.is_closing;
        draft->is_overlap_unsafe = &is_overlap_unsafe;
        background->start(*draft);
        if (draft->is_before_stop) {  // no step follows with which the copy could overlap
            background->confirm();
        }
    }

    bool cancel_unconfirmed_copy() {
        const bool is_unconfirmed = has_unconfirmed_copy();
        if (is_unconfirmed) {
            stalled_since = SnapshotClock::now();
            background->cancel();
        }
        return is_unconfirmed;
    }

    void refuse_unconfirmed_copy() {
        if (cancel_unconfirmed_copy()) {
            refuse_overlap(*draft, "the program has gone on without wait_copied()");
            submit();
        }
    }

    void fail_draft(const std::string& reason) {
        cancel_unconfirmed_copy();
        if (draft && (!is_enabled || is_running())) {
            draft->failure = reason;
            submit();
        }
    }

    // The first use of each buffer pays for its pages, which says nothing about later ones.
    void submit() {
        state::SnapshotDraft whole = std::move(open_draft());
        whole.fixed_size_cause = fixed_size_cause;
        draft.reset();
        ignored_folders.clear();
        if (!is_enabled) {
            return;
        }
        whole.stall = std::exchange(stall_before_overlap, {}) + (SnapshotClock::now() - stalled_since);
        worker::progress_page().snapshot.stalled += static_cast<std::uint64_t>(whole.stall.count() / 1000);
        for (const auto& part : whole.parts) {
            if (part.buffer && taken <= kBuffersPerPart) {
                whole.stall -= std::min(part.buffer->growth_time(), whole.stall) * 4 / 5;
            }
        }
        is_abandoned = !whole.failure.empty();
        copier->submit(std::move(whole));
        pacer->on_done();
    }

    // Steps after this one would be lost. A signal that the program handles ends the wait.
    void await_stop() {
        await_copier();
        if (running_snapshots == 1 && worker::pass_planned_stop()) {
            const worker::Deadline end(kLongestStop);
            while (!end.passed() && !is_round_broken()) {
                const std::uint32_t deferred = state::DeferredSignals::count();
                if (::poll(nullptr, 0, kLookAtRound.count()) != 0 && state::DeferredSignals::count() == deferred) {
                    return;
                }
            }
        }
    }

    std::shared_ptr<state::DeferredSignals> deferred_signals;  // this is destroyed last, after the threads
    state::SnapshotSession session;
    const bool is_enabled;
    const pid_t owner = ::getpid();
    std::optional<Round> round;
    state::ProgramFacts program;
    std::optional<state::TrainingStart> training;
    std::optional<Store> resume_store;
    std::atomic<bool> is_overlap_unsafe = false;  // the copier may set it too
    std::optional<state::PartServer> server;
    std::optional<state::Copier> copier;
    std::optional<state::Pacer> pacer;
    std::optional<state::PartEviction> eviction;

    std::array<state::TableSections, 2> tables;  // by SnapshotPart
    std::string fixed_size_cause;

    bool has_resumed = false;
    bool is_due_at_once = false;  // the loaded parts are of another world size, and get no new second holders
    ddl::wire::SnapshotId next;   // with the last step
    std::optional<state::OpenLoad> loading;   // until the program has gone on from it
    ddl::wire::SnapshotId observed_snapshot;  // the last snapshot that was loaded or begun
    bool delays_stop = false;                 // a stop waits for allow_stop() after the next snapshot
    bool is_stop_pending = false;             // that snapshot was the last before a stop
    std::uint64_t planned_stop = 0;           // the last that was due
    std::optional<std::uint64_t> stop_step;
    std::optional<std::uint64_t> due_step;
    SnapshotClock::time_point stalled_since;
    std::chrono::nanoseconds stall_before_overlap{};
    std::optional<state::SnapshotDraft> draft;
    std::optional<state::BackgroundCopy> background;
    std::vector<std::unique_ptr<state::StagingFolder>> ignored_folders;
    std::optional<std::uint64_t> folder_bytes;  // of the last snapshot that had files
    int taken = 0;
    bool is_abandoned = false;
};

// A forked child has none of the threads that the destructor would wait for.
Snapshots::Snapshots(const World& world, const std::string& directory, const SnapshotOptions& options)
    : state_(new State(world, directory, options), [](State* state) {
          if (state->owner == ::getpid()) {
              delete state;
          }
      }) {
}

Snapshots::Snapshots(Round& round, const std::string& directory, const SnapshotOptions& options)
    : Snapshots(round.world(), directory, options) {
    state_->round = round;
}

bool Snapshots::enabled() const noexcept {
    return state_->is_enabled;
}

std::optional<Snapshot> Snapshots::resume(std::uint64_t at_least, Store::Timeout timeout) {
    State& state = *state_;
    state::SnapshotSession& session = state.session;
    const World& world = session.world;
    if (state.has_resumed) {
        throw std::invalid_argument("snapshots: resume() has been called already");
    }
    if (!state.is_enabled) {
        state.has_resumed = true;
        if (world.rank == 0 && (world.source == WorldSource::kDdlaunch || has_snapshot_files(session.agent))) {
            state::warn_of_snapshots("none is taken or loaded from " + session.agent.directory() +
                                     ": that needs the launcher ddlaunch, 0.3.0 or later");
        }
        return std::nullopt;
    }
    const state::WaitLimit limit = state.limit_of(timeout);
    state.program.has_loaded_checkpoint = state.program.has_loaded_checkpoint || at_least > 0;
    const std::optional<Store> store = state.choose_training(limit);
    if (state.training->is_finished()) {
        std::exit(EXIT_SUCCESS);
    }
    if (world.local_world_size < world.world_size && !state.server) {
        state.server.emplace(session);
    }
    const state::Contact contact =
        state.server ? state.server->contact() : state::Contact{state::random_word(), 0, 0, {}};
    state::ResumeRules rules{session.agent.directory(), at_least,
                             session.options.any_world_size && state.fixed_size_cause.empty()};
    rules.fixed_size_cause = state.fixed_size_cause;
    rules.has_own_checkpoint = state.program.has_loaded_checkpoint;
    state.training->restrict(rules);
    session.size_notes.open(state.training->series(), rules);
    state::Resumed resumed = resume_snapshot(session, contact, store, std::move(rules), limit);
    state.training->commit(resumed.task, store);
    state.resume_store.reset();
    const auto exchange = [&](const std::optional<Store>& own, const char* thread) {
        return state::Exchange(state::prefixed(own, resumed.task.next, thread), world.rank, world.world_size);
    };
    state.has_resumed = true;
    state.next = resumed.task.next;
    state.observed_snapshot = resumed.task.chosen;
    state.planned_stop = worker::planned_stop_reached();
    state::Exchange for_pacer = exchange(state.connect(limit.timeout), "pacer");
    const ddl::wire::SnapshotId& chosen = resumed.task.chosen;
    const std::optional<Store> for_load = session.uses_pieces && chosen ? store : std::nullopt;
    state.copier.emplace(session, resumed.task,
                         exchange(state.round || for_load ? state.connect(limit.timeout) : store, "copier"));
    state.eviction.emplace(session);
    state.pacer.emplace(session, *state.copier, std::move(for_pacer));
    ++running_snapshots;
    state.deferred_signals = state::DeferredSignals::share();
    if (!chosen) {
        return std::nullopt;
    }
    state.loading.emplace(session, resumed.task, for_load, limit);
    state.is_due_at_once = session.uses_pieces && chosen.world_size != state.next.world_size;
    const Snapshot snapshot(std::make_shared<Snapshot::State>(session, resumed, for_load, limit));
    for (const SnapshotPart part : {SnapshotPart::kOwn, SnapshotPart::kReplicated}) {
        session.pool.expect(state.index_of(part), writes(part) ? snapshot.bytes(part).size() : 0);
    }
    return snapshot;
}

void Snapshots::mark_loaded() noexcept {
    state_->note_loaded();
}

bool Snapshots::due(std::uint64_t step) noexcept {
    State& state = *state_;
    if (!state.pacer) {
        if (state.is_enabled && !std::exchange(state.is_abandoned, true)) {
            state::warn_of_snapshots("none is due before resume() has been called");
        }
        return false;
    }
    if (state.loading) {
        state.note_loaded();
    }
    if (state.draft && step > state.next.step) {
        state.refuse_unconfirmed_copy();
    }
    if (state.stop_step && step > *state.stop_step) {
        state.stop_step.reset();
        state.is_stop_pending = false;
        worker::pass_planned_stop();
    }
    const std::uint64_t stop = worker::planned_stop_at(step);
    const bool is_stop = stop != 0 && std::exchange(state.planned_stop, stop) != stop;
    const bool is_due_at_once = std::exchange(state.is_due_at_once, false);
    if (!state.pacer->is_due(step) && !is_stop && !is_due_at_once) {
        return false;
    }
    state.stop_step = is_stop ? std::optional(step) : state.stop_step;
    state.due_step = step;
    state.stalled_since = SnapshotClock::now();
    return true;
}

void Snapshots::begin(std::uint64_t step) {
    State& state = *state_;
    state.refuse_unconfirmed_copy();
    if (!state.has_resumed || (state.is_enabled && !state.pacer) || state.draft) {
        throw std::invalid_argument(state.draft ? "snapshots: call done() before the next begin()"
                                                : "snapshots: call resume() on all ranks before taking one");
    }
    if (state.is_enabled && !state.is_running()) {
        throw std::invalid_argument("snapshots: a forked child cannot take one");
    }
    if (step < state.next.step) {
        throw std::invalid_argument(ddl::concat({"snapshots: step ", std::to_string(step), " comes after step ",
                                                 std::to_string(state.next.step), ", but steps must not decrease"}));
    }
    const SnapshotClock::time_point called = SnapshotClock::now();
    if (state.is_enabled) {
        state.note_loaded();
        const std::uint64_t folder_bytes = state.await_copier().folder_bytes;
        state.folder_bytes = folder_bytes > 0 ? std::optional(folder_bytes) : state.folder_bytes;
        state.pacer->on_begin();
    }
    const bool is_stop_put_off = state.stop_step && state.due_step == state.stop_step && step > *state.stop_step;
    const bool was_due = std::exchange(state.due_step, std::nullopt) == step;
    state.stalled_since = SnapshotClock::now() - (called - (was_due ? state.stalled_since : called));
    if (is_stop_put_off) {
        state.stop_step = step;
        static_cast<void>(worker::planned_stop_at(step));  // tells the agent the step
    }
    state.next.step = step;
    state.is_due_at_once = false;
    state.observed_snapshot = state.next;
    state.taken = std::min(state.taken + 1, kBuffersPerPart + 1);
    const auto now = std::chrono::system_clock::now().time_since_epoch() / std::chrono::milliseconds(1);
    state.draft = state::SnapshotDraft{step, static_cast<std::uint64_t>(now), state.stop_step == step};
}

bool Snapshots::writes(SnapshotPart part) const noexcept {
    return state_->is_enabled && (part == SnapshotPart::kOwn || state::is_first_on_node(state_->session.world));
}

void Snapshots::write(SnapshotPart part, const std::vector<std::string_view>& buffers) {
    if (state::SnapshotDraft::Part* const open = state_->open_part(part)) {
        state_->add_to_draft([open, &buffers](state::DeviceMemory& memory) { memory.append(*open->buffer, buffers); });
    }
}

// The replicated part is planned also before a stop, so that the node's ranks share the work.
void Snapshots::write_async(SnapshotPart part, const std::vector<std::string_view>& buffers) {
    State& state = *state_;
    const bool is_own = part == SnapshotPart::kOwn;
    state.open_part(part);
    if (state.is_overlap_unsafe || (is_own && state.draft->is_before_stop)) {
        write(part, buffers);
    } else if (state.is_enabled && state.draft->failure.empty()) {
        state::SnapshotDraft::Part& planned = state.draft->parts[is_own ? 0 : 1];
        state.add_to_draft(
            [&planned, &buffers](state::DeviceMemory& memory) { plan_copies(planned, buffers, memory); });
    }
}

// The files take the place of the buffer's pages until they are moved into it.
std::string Snapshots::folder(SnapshotPart part) {
    State& state = *state_;
    state::SnapshotDraft::Part* const open = state.open_part(part);
    std::unique_ptr<state::StagingFolder>& folder =
        open != nullptr ? open->folder : state.ignored_folders.emplace_back();
    if (open != nullptr && open->buffer->size() == 0) {
        open->buffer->release();
    }
    if (!folder) {
        const auto ranks = static_cast<std::uint64_t>(state.session.world.local_world_size);
        const auto bytes = state.folder_bytes ? std::optional(*state.folder_bytes * ranks) : std::nullopt;
        folder = std::make_unique<state::StagingFolder>(state.session.agent, state.next, bytes);
    }
    return folder->path();
}

void Snapshots::done() {
    State& state = *state_;
    const bool is_before_stop = state.open_draft().is_before_stop;
    try {
        state::refuse_aborted_results(state.next.step, state.is_enabled);
        if (state.session.uses_pieces) {
            state.attach_tables();
        }
        state.start_planned_copies();
    } catch (const std::exception& error) {
        abandon(error.what());
        throw;
    }
    if (state.has_unconfirmed_copy()) {
        state.stall_before_overlap = SnapshotClock::now() - state.stalled_since;
    } else {
        state.submit();
    }
    if (std::exchange(state.delays_stop, false) && is_before_stop) {
        state.await_copier();
        state.is_stop_pending = true;
    } else if (is_before_stop) {
        state.await_stop();
    }
}

void Snapshots::wait_copied() {
    if (State& state = *state_; state.has_unconfirmed_copy()) {
        state.stalled_since = SnapshotClock::now();
        state.background->confirm();
        state.submit();
    }
}

void Snapshots::abandon(const std::string& reason) {
    state_->fail_draft(reason.empty() ? "the program has abandoned it" : reason);
}

bool Snapshots::wait() {
    state_->refuse_unconfirmed_copy();
    return state_->is_running() && state_->await_copier().counts;
}

void Snapshots::finish() {
    state_->refuse_unconfirmed_copy();
    if (state_->is_running()) {
        state_->note_loaded();
        state_->await_copier();
        ddl::wire::ProgressPage& page = worker::progress_page();
        page.snapshot.finished = page.steps.asked.load();
        state_->session.agent.ask(PartAction::kFinish, ddl::wire::to_text(state_->next));
        state_->session.size_notes.on_finished();
        if (state::TrainingLead* const lead = state_->training->lead()) {
            lead->on_ended();
        }
    }
}

namespace detail {

state::ProgramFacts& SnapshotsAccess::program(Snapshots& snapshots) {
    return snapshots.state_->program;
}

state::TrainingStart* SnapshotsAccess::choose(Snapshots& snapshots, Store::Timeout timeout) {
    if (Snapshots::State& state = *snapshots.state_; state.is_enabled) {
        state.choose_training(state.limit_of(timeout));
    }
    return chosen(snapshots);
}

state::TrainingStart* SnapshotsAccess::chosen(Snapshots& snapshots) {
    Snapshots::State& state = *snapshots.state_;
    return state.training && state.owner == ::getpid() ? &*state.training : nullptr;
}

void SnapshotsAccess::observe(Snapshots& snapshots, const std::string& line) {
    if (Snapshots::State& state = *snapshots.state_; state.is_running() && state.observed_snapshot) {
        state.session.agent.observe(state.observed_part(), line);
        ++state.session.observed_steps;
    }
}

// The agent has those of this launch, and the disk those of an earlier one.
std::string SnapshotsAccess::observed(Snapshots& snapshots) {
    const Snapshots::State& state = *snapshots.state_;
    if (!state.is_running() || !state.observed_snapshot) {
        return "";
    }
    const state::AgentParts& agent = state.session.agent;
    const std::string path = ddl::concat({agent.directory(), "/", ddl::wire::observations_name(state.observed_part())});
    return agent.observed(state.observed_part()) + state::read_start_of_file(path, kMaxObservedBytes).value_or("");
}

void SnapshotsAccess::expect_sum(Snapshots& snapshots, SnapshotPart part, const state::ExpectedSum& sum) {
    snapshots.state_->open_draft().parts[part == SnapshotPart::kOwn ? 0 : 1].expected.push_back(sum);
}

void SnapshotsAccess::use_pieces(Snapshots& snapshots) {
    if (!snapshots.state_->has_resumed) {
        snapshots.state_->session.uses_pieces = true;
    }
}

void SnapshotsAccess::explain_fixed_size(Snapshots& snapshots, std::string cause) {
    snapshots.state_->fixed_size_cause = std::move(cause);
}

void SnapshotsAccess::set_pieces(Snapshots& snapshots, SnapshotPart part, unsigned section,
                                 std::span<const state::Piece> pieces) {
    Snapshots::State& state = *snapshots.state_;
    if (!state.session.uses_pieces) {
        throw std::invalid_argument("snapshots: call use_pieces() before resume()");
    }
    for (const state::Piece& piece : pieces) {
        if ((piece.kind == state::PieceKind::kReplicated) != (part == SnapshotPart::kReplicated)) {
            throw std::invalid_argument(
                ddl::concat({"snapshots: the piece ", piece.name, " belongs in the other part"}));
        }
    }
    if (const ddl::Result<void> set = state.tables[static_cast<std::size_t>(part)].set(section, pieces); !set) {
        throw std::invalid_argument("snapshots: " + set.error().message);
    }
}

// Once the load is closed, the call is no longer collective: a rank with a misfit ends the job by itself.
void SnapshotsAccess::agree_on_fit(Snapshots& snapshots, const std::string& misfit) {
    if (snapshots.state_->loading) {
        snapshots.state_->loading->agree_on_fit(misfit);
    } else if (!misfit.empty()) {
        do_not_retry("snapshots: " + misfit);
        throw state::Misfit("snapshots: " + misfit);
    }
}

void SnapshotsAccess::delay_stop(Snapshots& snapshots) {
    snapshots.state_->delays_stop = true;
}

void SnapshotsAccess::allow_stop(Snapshots& snapshots) {
    if (std::exchange(snapshots.state_->is_stop_pending, false)) {
        snapshots.state_->await_stop();
    }
}

}  // namespace detail

}  // namespace ddlaunch
