#include "ddlaunch/training.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <optional>
#include <stdexcept>
#include <utility>

#include "base/concat.hpp"
#include "ddlaunch/collectives.hpp"
#include "state/api/native_program.hpp"
#include "state/api/state_loader.hpp"
#include "state/api/state_writer.hpp"
#include "state/engine/refusal.hpp"
#include "state/format/checksum.hpp"
#include "worker/rounds.hpp"

namespace ddlaunch {
namespace {

namespace state = ddl::state;

SnapshotOptions snapshot_options_of(const TrainingOptions& options) {
    return {options.identity, options.stall_budget, options.disk_interval, !options.keep_world_size};
}

// Returns whether all ranks declare shards with the same names. All ranks must call it. If the names differ, as with
// pipeline stages, a load at another world size could not tell a shard that has moved to another rank from a shard that
// the program has dropped.
bool do_all_ranks_name_the_same_shards(const std::vector<NamedState>& state, Store::Timeout timeout) {
    std::uint64_t digest = 0;
    for (const NamedState& one : state) {
        digest += one.kind == detail::StateKind::kShard ? state::checksum_of(one.name) : 0;
    }
    const auto [greatest, inverted_least] = all_reduce(std::array{digest, ~digest}, Reduction::kMax, timeout);
    return greatest == ~inverted_least;
}

// A Sampler is the only state that saves a batch size as a setting (detail/state_adapters.hpp).
bool has_sampler(const state::StateListing& listing) {
    return std::ranges::any_of(listing.settings,
                               [](const state::ListedSetting& one) { return one.name.ends_with(".batch_size"); });
}

// Returns the tensors that the resume check compares. It skips saved settings, whose names begin with a dot, because
// they are not restored and the load has already compared them.
std::vector<state::CheckedTensor> tensors_to_check(const state::StateListing& listing) {
    std::vector<state::CheckedTensor> tensors;
    for (const state::ListedPiece& piece : listing.pieces) {
        const std::string& name = piece.memory.name;
        if (!name.starts_with('.')) {
            const bool is_replicated = piece.stored.kind == state::PieceKind::kReplicated;
            tensors.push_back({{name.substr(0, name.find('.')), name, piece.stored.type, is_replicated}, piece.bytes});
        }
    }
    return tensors;
}

}  // namespace

struct __attribute__((visibility("hidden"))) Training::State {
    State(state::OpenTraining::Pointer opened, std::vector<NamedState> state, const TrainingOptions& options)
        : named(std::move(state)),
          training(std::move(opened)),
          timing(options.overlap ? state::CopyTiming::kOverlapped : state::CopyTiming::kAtOnce),
          step(options.first_step) {
        describe(options);
        // A named Sampler gives the loop its position, as step() does.
        has_read_step = engine.enabled() && world.rank == 0 && has_sampler(state::list_state(named, world.rank));
        resume(options);
    }

    void describe(const TrainingOptions& options) {
        engine.use_pieces();
        if (options.keep_world_size) {
            engine.explain_fixed_size("the program's option keep_world_size");
        } else if (engine.enabled() && !do_all_ranks_name_the_same_shards(named, options.timeout)) {
            engine.explain_fixed_size("some ranks do not name all shards, not even as empty ones");
        }
        if (engine.enabled() && world.rank == 0) {
            training->program() = state::describe_native_program(state::list_state(named, world.rank));
        }
    }

    void resume(const TrainingOptions& options) {
        training->set_checkpoint_step(options.first_step);
        const auto newest = training->resume(0, options.timeout);
        const state::Lifecycle::Start start = training->start({newest && is_last_snapshot(*newest, world.rank)});
        if (start.loads) {
            load_named_state(named, *training, *newest, start);
            step = newest->step();
        }
        writer.show_weights(*training, state::WeightOccasion::kStart);
        if (start.is_checked) {
            reach(state::SamplePoint::kResume);
        }
        // This round has no snapshot to go back to. A warning is enough, because training.hpp requires a program to
        // initialise its state in each round.
        if (start.takes_snapshot && world.state_source == world.rank) {
            state::warn_of_snapshots(
                ddl::concat({"there is none to go back to, so this round begins at step ", std::to_string(step),
                             "; that is right only if the program initialises its state in each round"}));
        }
    }

    void reach(state::SamplePoint point) {
        // The listing may own temporary copies of tensors, so it must live until training->reach() has read them.
        state::StateListing listing;
        try {
            if (training->check().wants(point)) {
                listing = state::list_state(named, world.rank);
            }
        } catch (const std::exception& error) {
            // The program's save function may have failed. That must not stop the training, so it only keeps the resume
            // from being reported as exact.
            training->check().add_doubt(error.what());
        }
        training->reach(point, tensors_to_check(listing));
    }

    // Tells the check whether the loop has asked for its step. Only a call before the first step shows that the loop
    // takes its position from there.
    void report_position() {
        training->guard().set_step_unread(!has_read_step);
        if (!std::exchange(has_stepped, true)) {
            has_own_position = !has_read_step;
        }
        training->check().notes().set_own_position(has_own_position);
    }

    const std::vector<NamedState> named;
    // This must be destroyed before `named`, which may own memory that the background copy is still reading.
    const state::OpenTraining::Pointer training;
    state::SnapshotEngine& engine = training->engine();
    const World& world = engine.session().world;
    state::StateWriter writer{named, world.rank};
    const state::CopyTiming timing;
    std::optional<Round> round;
    std::uint64_t step;
    // The number of observe() calls in the current step. It stops growing at the most that the resume check reads.
    std::size_t observed_in_step = 0;
    std::size_t observed_in_last_step = 0;
    std::atomic<bool> has_read_step = false;
    bool has_stepped = false;
    bool has_own_position = false;
    bool is_closed = false;  // whether finish() has been called on this object
};

Training::Training(const World& world, const std::string& directory, std::vector<NamedState> state,
                   const TrainingOptions& options)
    : state_(std::make_unique<State>(state::OpenTraining::open(world, directory, snapshot_options_of(options)),
                                     std::move(state), options)) {
}

Training::Training(Round& round, const std::string& directory, std::vector<NamedState> state,
                   const TrainingOptions& options)
    : state_(std::make_unique<State>(state::OpenTraining::open(round, directory, snapshot_options_of(options)),
                                     std::move(state), options)) {
    state_->round = round;
}

Training::Training(Training&& other) noexcept = default;
Training& Training::operator=(Training&& other) noexcept = default;
Training::~Training() = default;

std::uint64_t Training::step() const noexcept {
    state_->has_read_step.store(true, std::memory_order_relaxed);
    return state_->step;
}

bool Training::resumed() const noexcept {
    return state_->training->lifecycle().is_resumed();
}

bool Training::finished() const noexcept {
    return state_->training->lifecycle().is_finished();
}

void Training::step_done() {
    State& state = *state_;
    if (state.is_closed) {
        throw std::invalid_argument("training: step_done() was called after finish()");
    }
    if (state.round) {
        detail::RoundAccess::throw_if_broken(*state.round);
    }
    // The loaded snapshot was the end of a finished training, but the program now runs more steps. Start the resume
    // check here, so that this resume is reported like any other.
    if (finished() && state.engine.enabled()) {
        state.training->reach(state::SamplePoint::kResume, {});
    }
    state.training->on_step();
    ++state.step;
    state::count_first_step();
    state.report_position();
    if (state.training->on_step_done(state.step)) {
        state.writer.show_weights(*state.training, state::WeightOccasion::kLook);
    }
    state.observed_in_last_step = std::exchange(state.observed_in_step, 0);
    state.reach(state::SamplePoint::kStep);
    state.training->allow_stop();
    if (state.engine.due(state.step)) {
        state.reach(state::SamplePoint::kSnapshot);
        if (state.observed_in_last_step > 0) {
            // Delay a planned stop until the next step has made its observe() calls, so that the next launch has values
            // to compare its own with.
            state.training->lifecycle().delay_stop();
        }
        state.writer.take(*state.training, state.step, state.timing);
    }
}

void Training::observe_pieces(const std::string& name, const detail::PieceLister& list) {
    State& state = *state_;
    if (state.observed_in_step == state::ResumeCheck::kMaxObservedInStep) {
        return;
    }
    if (state::ResumeCheck& check = state.training->check(); check.wants(state::SamplePoint::kStep)) {
        const NamedState value{name, detail::StateKind::kOwn, list};
        const state::StateListing listing = state::list_state({&value, 1}, 0);
        std::vector<state::CheckedTensor> tensors = tensors_to_check(listing);
        for (state::CheckedTensor& tensor : tensors) {
            tensor.label.name = ddl::concat({"the observed `", tensor.label.name, "`"});
        }
        check.observe(tensors);
    }
    if (++state.observed_in_step == state.observed_in_last_step) {
        state.training->allow_stop();
    }
}

void Training::wait_copied() {
    state_->engine.wait_copied();
}

void Training::finish() {
    State& state = *state_;
    if (std::exchange(state.is_closed, true)) {
        return;
    }
    state.engine.wait_copied();
    state.training->allow_stop();
    state.training->conclude_check();
    state.writer.show_weights(*state.training, state::WeightOccasion::kEnd);
    state.training->guard().set_step_unread(!state.has_read_step);
    state.training->guard().on_loop_end(state.step);
    if (state.training->lifecycle().wants_last_snapshot()) {
        state.writer.take_last(*state.training, state.step);
    }
    state.training->finish();
}

}  // namespace ddlaunch
