#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <set>
#include <utility>

#include "base/concat.hpp"
#include "ddlaunch/state.hpp"
#include "state/checkpoints/comparison.hpp"
#include "state/checkpoints/directory.hpp"
#include "state/checkpoints/shards.hpp"
#include "state/format/checksum.hpp"
#include "state/peers/agent_memory.hpp"
#include "state/peers/agreement.hpp"
#include "state/peers/transfer.hpp"
#include "worker/host_memory.hpp"

namespace ddl::state {
namespace {

constexpr TaskCodec<Offer, LoadTask> kLoadCodec{encode_offer, decode_offer, encode_task, decode_task};

// Returns a number that identifies this rank's node. It is the node's index if the launcher provides one. mpirun does
// not, so a hash of the host name is used there.
std::uint64_t node_key(const ddlaunch::World& world) {
    std::array<char, 256> host{};
    if (world.nodes > 0 || ::gethostname(host.data(), host.size() - 1) != 0) {
        return static_cast<std::uint64_t>(world.node);
    }
    return checksum_of(host.data());
}

// Returns the sequence number for a new CheckpointMark, the record of the job's progress. A local clock is enough to
// order the marks of one generation, because they are all numbered by rank 0.
std::uint64_t next_sequence() {
    return static_cast<std::uint64_t>(std::chrono::steady_clock::now().time_since_epoch().count());
}

void refuse_unreadable(Parts parts) {
    for (int index = 0; const std::string_view part : parts) {
        if (!part.empty() && !(worker::is_host_memory(&part.front()) && worker::is_host_memory(&part.back()))) {
            throw std::invalid_argument(
                concat({"checkpoint: part ", std::to_string(index),
                        " is not readable host memory: copy a GPU's state to the host first, or use snapshots"}));
        }
        ++index;
    }
}

struct LoadAttempt {
    LoadTask task;
    std::optional<Image> image;
    std::string damage;  // describes the damage if the chosen checkpoint file could not be read
};

LoadAttempt try_to_load(const ddlaunch::World& world, CheckpointDirectory& directory, const AgentMemory& memory,
                        LoadAgreement& agreement, const LoadRules& rules, const WaitLimit& limit) {
    RankListener server(world, key_between_ranks(world));
    Offer offer{node_key(world), {}, server.contact()};
    if (is_first_on_node(world)) {
        // Read the mark (the agent's record of the last save) before listing the directory. A file is written before
        // its mark, so the listing then includes the file that the mark refers to.
        const auto mark = memory.get_mark(limit);
        const Stamp on_disk = directory.note_earlier_files();
        offer.holdings = {on_disk, on_disk.run > 0 ? directory.training() : 0, mark};
    }
    const LoadTask task = agree_on_task(agreement, kLoadCodec, offer, plan_load, rules);
    if (!task.error.empty()) {
        throw_checkpoint_error(task.error);
    }
    if (task.newest == Stamp()) {
        return {task, std::nullopt, {}};
    }
    std::optional<Image> image;
    if (task.source != static_cast<std::uint64_t>(world.rank)) {
        if (const std::string damage = agreement.await_damage(); !damage.empty()) {
            return {task, std::nullopt, damage};
        }
        image = fetch_image(world, task.contact, task.source, task.newest, limit);
    } else {
        auto file = directory.read(task.newest, limit);
        agreement.tell_damage(file ? "" : file.error().message);
        if (!file) {
            return {task, std::nullopt, file.error().message};
        }
        image = std::move(*file);
    }
    serve_image(server, *image, task.receivers, limit);
    return {task, std::move(image), {}};
}

}  // namespace
}  // namespace ddl::state

namespace ddlaunch {

namespace state = ddl::state;

struct __attribute__((visibility("hidden"))) Checkpoint::State {
    state::Image image;

    [[nodiscard]] int count() const {
        return image.is_shard_list() ? state::shard_count(image) : 1;
    }
};

Checkpoint::Checkpoint(std::shared_ptr<const State> state) : state_(std::move(state)) {
}

std::uint64_t Checkpoint::step() const noexcept {
    return state_->image.stamp().step;
}

std::string_view Checkpoint::bytes() const noexcept {
    return state_->image.bytes().substr(state::kCheckpointHeaderBytes);
}

void Checkpoint::expect_size(std::size_t size) const {
    if (size != bytes().size()) {
        throw std::invalid_argument(
            ddl::concat({"checkpoint: step ", std::to_string(step()), " has ", std::to_string(bytes().size()),
                         " bytes, but the parts to fill have ", std::to_string(size)}));
    }
}

struct __attribute__((visibility("hidden"))) Checkpoints::State {
    World world;
    state::CheckpointDirectory directory;
    state::AgentMemory memory;
    std::optional<Round> round{};
    // The stamp of the most recent save. `last.run` is 0 until a load has succeeded.
    state::Stamp last{};
    ddl::wire::CheckpointMark mark{};
    bool may_start_over = false;
    // Coordinates the ranks when they save or check shards. Each load replaces it.
    std::optional<state::ShardExchange> shards{};
    // The checkpoint that load_shards() found. It is a list of shards, or the state itself if it is not sharded.
    std::optional<Checkpoint> opened{};

    enum class Wanted { kOwnState, kShardList };
    struct SinceLoad {
        Wanted wanted = Wanted::kOwnState;
        state::Stamp loaded{};
        bool is_sharded = false;  // whether the ranks have different states, so that each must load its own shard
        state::StateComparison comparison{""};
    };
    SinceLoad since_load{};

    [[nodiscard]] state::WaitLimit limit() const {
        return {round ? &*round : nullptr};
    }

    // Connects to the store for a load. A single rank needs no store, except under ddlaunch: there the store's answer
    // proves that no later round had begun when the rank listed the directory.
    [[nodiscard]] std::optional<Store> connect(Store::Timeout timeout) {
        if (world.world_size == 1 && !(world.source == WorldSource::kDdlaunch && world.store_is_served)) {
            return std::nullopt;
        }
        StoreOptions options;
        options.connect_timeout = timeout;
        return round ? round->store(options) : world.connect_store(options);
    }

    void prepare_save(std::uint64_t step) {
        if (directory.path().empty()) {
            throw std::invalid_argument("checkpoint: save() needs a directory");
        }
        if (last.run == 0) {
            throw std::invalid_argument("checkpoint: call load() on all ranks before save()");
        }
        if (step < last.step) {
            throw std::invalid_argument(ddl::concat({"checkpoint: step ", std::to_string(step), " comes after step ",
                                                     std::to_string(last.step), ", but steps must not decrease"}));
        }
        last.step = step;
        opened.reset();
    }

    // Checks that the ranks have passed the same bytes to save(). The first rank that finds a difference prints a
    // warning.
    void compare(state::Parts parts) {
        const bool is_possible = world.world_size > 1 && world.store_is_served && memory.available();
        if (is_possible || world.rank == 0) {
            state::refuse_unreadable(parts);
        }
        const auto other_rank = is_possible ? since_load.comparison.compare(world, last.step, parts) : std::nullopt;
        if (other_rank) {
            state::warn_of_checkpoint(ddl::concat(
                {"ranks ", std::to_string(*other_rank), " and ", std::to_string(world.rank),
                 " passed different bytes to save() at step ", std::to_string(last.step),
                 "; load() gives every rank the same copy, so state that differs between ranks needs save_shard() "
                 "instead"}));
        }
    }

    // Warns at the first save_shard() after a load, if that load has given all ranks the state of a single rank.
    void begin_shards() {
        if (world.world_size == 1 || since_load.wanted != Wanted::kOwnState ||
            std::exchange(since_load.is_sharded, true)) {
            return;
        }
        if (since_load.loaded.run > 0 && world.rank == 0) {
            state::warn_of_checkpoint(
                ddl::concat({"save_shard() is called, but all ranks have resumed from one rank's save() of step ",
                             std::to_string(since_load.loaded.step), ": if their states differed, this job is wrong"}));
        }
    }

    void note_progress() {
        if (world.rank == 0) {
            mark.sequence = state::next_sequence();
            mark.step = last.step;
            mark.durability = ddl::wire::Durability::kDisk;
            memory.put_mark(mark);
        }
    }

    void finish_load(const state::LoadTask& task, std::uint64_t run) {
        last = {run, world.generation, 0};
        mark = task.mark;
        mark.run = run;
        directory.write_for(mark.training, memory.available());
        since_load.loaded = task.newest;
        if (!task.warning.empty()) {
            state::warn_of_checkpoint(task.warning);
        }
        if (state::is_first_on_node(world)) {
            memory.put_mark(mark);
        }
    }

    // Verifies the shards that `image` lists. For Wanted::kOwnState, it replaces `image` with this rank's shard.
    // Returns a description of the damage, or "" if all shards are intact.
    std::string check_shards(state::Image& image, Wanted wanted, const state::WaitLimit& wait) {
        const int count = state::shard_count(image);
        if (wanted == Wanted::kOwnState && count != world.world_size) {
            state::throw_checkpoint_error(
                ddl::concat({"step ", std::to_string(image.stamp().step), " was saved in shards by a world of size ",
                             std::to_string(count), ", but the world size is now ", std::to_string(world.world_size),
                             ": start as many ranks as before, or read the shards with load_shards()"}));
        }
        auto own = shards->check(directory, image, wait);
        if (own && wanted == Wanted::kOwnState) {
            image = std::move(**own);
        }
        return own ? "" : own.error().message;
    }

    std::optional<Checkpoint::State> load(Store::Timeout timeout, Wanted wanted) {
        state::WaitLimit wait = limit();
        wait.timeout = timeout.count() < 0 ? wait.timeout : timeout;
        last = {};
        opened.reset();
        state::LoadAgreement agreement(world, connect(wait.timeout), wait, "load");
        // The run number for later saves. It is the maximum over all attempts, so it also exceeds those of damaged
        // files.
        std::uint64_t run = 0;
        std::string last_damage;
        for (std::set<state::Stamp> damaged;;) {
            directory.ignore(damaged);
            const state::LoadRules rules{world.generation, state::next_sequence(), state::random_word() | 1U,
                                         may_start_over, !damaged.empty()};
            auto [task, image, damage] = state::try_to_load(world, directory, memory, agreement, rules, wait);
            if (!damaged.empty() && task.newest == state::Stamp()) {
                state::throw_checkpoint_error(last_damage +
                                              ", and no other checkpoint is left: empty the directory to start over");
            }
            if (!damaged.empty() && world.rank == 0) {
                state::warn_of_checkpoint(
                    ddl::concat({last_damage, "; trying step ", std::to_string(task.newest.step)}));
            }
            run = std::max(run, task.mark.run);
            shards.emplace(world, agreement.attempt(), task, wait.timeout);
            const std::string name =
                ddl::concat({std::to_string(world.generation), "/", std::to_string(agreement.attempt())});
            since_load = {.wanted = wanted, .comparison = state::StateComparison(name)};
            if (image && image->is_shard_list()) {
                since_load.is_sharded = wanted == Wanted::kOwnState && world.world_size > 1;
                damage = check_shards(*image, wanted, wait);
            }
            if (damage.empty()) {
                finish_load(task, run);
                return image ? std::optional(Checkpoint::State{std::move(*image)}) : std::nullopt;
            }
            damaged.insert(task.newest);
            last_damage = damage;
        }
    }
};

Checkpoints::Checkpoints(const World& world, const std::string& directory, int files)
    : state_(new State{world, {directory, static_cast<std::size_t>(files)}, state::AgentMemory(directory)}) {
    if (files < 1) {
        throw std::invalid_argument("checkpoint: the number of files must be at least 1");
    }
}

Checkpoints::Checkpoints(Round& round, const std::string& directory, int files)
    : Checkpoints(round.world(), directory, files) {
    state_->round = round;
}

void Checkpoints::allow_starting_over() noexcept {
    state_->may_start_over = true;
}

std::optional<Checkpoint> Checkpoints::load(Store::Timeout timeout) {
    auto found = state_->load(timeout, State::Wanted::kOwnState);
    return found ? std::optional(Checkpoint(std::make_shared<Checkpoint::State>(std::move(*found)))) : std::nullopt;
}

int Checkpoints::load_shards(Store::Timeout timeout) {
    auto found = state_->load(timeout, State::Wanted::kShardList);
    if (!found) {
        return 0;
    }
    const int count = found->count();
    state_->opened = Checkpoint(std::make_shared<Checkpoint::State>(std::move(*found)));
    return count;
}

Checkpoint Checkpoints::read_shard(int index) const {
    if (!state_->opened || index < 0 || index >= state_->opened->state_->count()) {
        throw std::invalid_argument(
            ddl::concat({"checkpoint: there is no shard ", std::to_string(index),
                         ": use an index below the count from load_shards(), before the next save()"}));
    }
    const state::Image& list = state_->opened->state_->image;
    if (!list.is_shard_list()) {
        return *state_->opened;
    }
    auto shard = state_->directory.read(list.stamp(), state_->limit(), state::shard_in(list, index));
    if (!shard) {
        state::throw_checkpoint_error(shard.error().message + "; do all nodes share the directory?");
    }
    return Checkpoint(std::make_shared<Checkpoint::State>(Checkpoint::State{std::move(*shard)}));
}

void Checkpoints::save(std::uint64_t step, const std::vector<std::string_view>& parts) {
    State& state = *state_;
    state.prepare_save(step);
    state::refuse_aborted_results(step, state.world.rank == 0);
    state.compare(parts);
    if (state.world.rank == 0) {
        state.directory.make_room(state.last, state.since_load.loaded);
        state.directory.write(state.last, parts);
    }
    state.note_progress();
}

void Checkpoints::save_shard(std::uint64_t step, const std::vector<std::string_view>& parts) {
    state_->prepare_save(step);
    state::refuse_aborted_results(step, true);
    state::refuse_unreadable(parts);
    state_->begin_shards();
    state_->shards->save(state_->directory, state_->last, parts);
    state_->note_progress();
}

}  // namespace ddlaunch
