#include "ddlaunch/training.hpp"

#include <array>
#include <optional>
#include <stdexcept>
#include <utility>

#include "base/concat.hpp"
#include "ddlaunch/collectives.hpp"
#include "state/api/access.hpp"
#include "state/api/native_program.hpp"
#include "state/api/self_check.hpp"
#include "state/api/state_loader.hpp"
#include "state/api/state_writer.hpp"
#include "state/format/checksum.hpp"
#include "worker/rounds.hpp"

namespace ddlaunch {
namespace {

namespace state = ddl::state;
using detail::SnapshotsAccess;

SnapshotOptions snapshot_options_of(const TrainingOptions& options) {
    return {options.identity, options.stall_budget, options.disk_interval, !options.keep_world_size};
}

// All ranks call it. Where their names differ, as with pipeline stages, a load at another world size could not tell a
// shard that has moved to another rank from one that the program has dropped.
bool do_all_ranks_name_the_same_shards(const std::vector<NamedState>& state, Store::Timeout timeout) {
    std::uint64_t digest = 0;
    for (const NamedState& one : state) {
        digest += one.kind == detail::StateKind::kShard ? state::checksum_of(one.name) : 0;
    }
    const auto [greatest, inverted_least] = all_reduce(std::array{digest, ~digest}, Reduction::kMax, timeout);
    return greatest == ~inverted_least;
}

}  // namespace

struct __attribute__((visibility("hidden"))) Training::State {
    State(World own_world, Snapshots own_snapshots, std::vector<NamedState> state, const TrainingOptions& options)
        : world(std::move(own_world)),
          named(std::move(state)),
          snapshots(std::move(own_snapshots)),
          timing(options.overlap ? state::CopyTiming::kOverlapped : state::CopyTiming::kAtOnce),
          step(options.first_step) {
    }

    void resume(const std::string& directory, const TrainingOptions& options) {
        SnapshotsAccess::use_pieces(snapshots);
        if (options.keep_world_size) {
            SnapshotsAccess::explain_fixed_size(snapshots, "the program's option keep_world_size");
        } else if (snapshots.enabled() && !do_all_ranks_name_the_same_shards(named, options.timeout)) {
            SnapshotsAccess::explain_fixed_size(snapshots, "some ranks do not name all shards, not even as empty ones");
        }
        if (snapshots.enabled() && world.rank == 0) {
            SnapshotsAccess::program(snapshots) =
                state::describe_native_program(world.generation, directory, options.identity);
        }
        if (const auto newest = snapshots.resume(options.first_step, options.timeout)) {
            state::load_named_state(named, world, snapshots, *newest);
            check.on_resume(*newest);
            step = newest->step();
            resumed_step = step;
        } else if (snapshots.enabled() && world.state_source == world.rank) {
            state::warn_of_snapshots(
                ddl::concat({"there is none to go back to, so this round begins at step ", std::to_string(step),
                             "; that is right only if the program initialises its state in each round"}));
        }
    }

    void take(state::CopyTiming when) {
        if (!taken_step && world.rank == 0) {  // the program may have opened its log after the resume
            for (const std::string& path : state::outputs_named_by_arguments()) {
                SnapshotsAccess::chosen(snapshots)->lead()->on_output(path);
            }
        }
        taken_step = step;
        writer.take(snapshots, step, when);
    }

    const World world;
    const std::vector<NamedState> named;
    Snapshots snapshots;  // destroyed before `named`, which may own memory that is being copied
    state::StateWriter writer{named, world.rank};
    state::SelfCheck check{snapshots, world};
    const state::CopyTiming timing;
    std::optional<Round> round;
    std::uint64_t step;
    std::optional<std::uint64_t> resumed_step;
    std::optional<std::uint64_t> taken_step;  // the step of the last snapshot that this object has taken
    bool is_finished = false;
};

Training::Training(const World& world, const std::string& directory, std::vector<NamedState> state,
                   const TrainingOptions& options)
    : state_(std::make_unique<State>(world, Snapshots(world, directory, snapshot_options_of(options)), std::move(state),
                                     options)) {
    state_->resume(directory, options);
}

Training::Training(Round& round, const std::string& directory, std::vector<NamedState> state,
                   const TrainingOptions& options)
    : state_(std::make_unique<State>(round.world(), Snapshots(round, directory, snapshot_options_of(options)),
                                     std::move(state), options)) {
    state_->round = round;
    state_->resume(directory, options);
}

Training::Training(Training&& other) noexcept = default;
Training& Training::operator=(Training&& other) noexcept = default;
Training::~Training() = default;

std::uint64_t Training::step() const noexcept {
    return state_->step;
}

void Training::step_done() {
    State& state = *state_;
    if (state.is_finished) {
        throw std::invalid_argument("training: step_done() was called after finish()");
    }
    if (state.round) {
        detail::RoundAccess::throw_if_broken(*state.round);
    }
    state.check.on_step_done(++state.step);
    if (state.snapshots.due(state.step)) {
        state.check.before_snapshot();
        state.take(state.timing);
    }
}

void Training::observe_pieces(const std::string& name, const detail::PieceLister& list) {
    state_->check.observe(name, list);
}

void Training::wait_copied() {
    state_->snapshots.wait_copied();
}

// Takes a final snapshot, so that no step is repeated if the program fails later, for example while it saves its model.
void Training::finish() {
    State& state = *state_;
    if (std::exchange(state.is_finished, true)) {
        return;
    }
    state.snapshots.wait_copied();
    state.check.on_finish();
    if (state.snapshots.enabled() && state.taken_step != state.step && state.resumed_step != state.step) {
        state.take(state::CopyTiming::kAtOnce);
    }
    state.snapshots.finish();
}

}  // namespace ddlaunch
