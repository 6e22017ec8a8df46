// Saves and verifies a sharded checkpoint, in which each rank has its own file.
//
// Each rank writes its shard under a new name. Rank 0 then writes the list of those names as the checkpoint's main
// file. The checkpoint therefore exists only once all shards are durable, and it is found, ordered and removed like any
// other.
//
// Only rank 0 collects the ranks' results, and the nodes that share a directory elect one of them to clean it.
//
// Checkpoints owns this object, and replaces it at each load. All ranks make each call, and all get the same outcome.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "state/checkpoints/directory.hpp"
#include "state/checkpoints/load_plan.hpp"
#include "worker/collectives/channel.hpp"

namespace ddl::state {

class ShardExchange {
public:
    // `attempt` and `task` are what the ranks have agreed on in the load.
    ShardExchange(ddlaunch::World world, std::int64_t attempt, const LoadTask& task, std::chrono::milliseconds timeout);

    void save(CheckpointDirectory& directory, const Stamp& stamp, Parts parts);
    // Verifies all shards in `list`. The ranks divide the work, so that each shard is read once. Returns the shard
    // whose index is this rank, if there is one. Returns an error on all ranks if any shard is damaged or missing.
    [[nodiscard]] Result<std::optional<Image>> check(const CheckpointDirectory& directory, const Image& list,
                                                     const WaitLimit& limit);

private:
    void make_room(CheckpointDirectory& directory, const Stamp& stamp);
    [[nodiscard]] Stamp commit(CheckpointDirectory& directory, const Stamp& stamp, const std::string& own);
    [[nodiscard]] std::string decide(const std::string& own, const worker::CollectiveChannel::Decider& decider);
    [[nodiscard]] worker::CollectiveChannel& channel();

    ddlaunch::World world_;
    std::int64_t attempt_;
    // Names the lock file with which the nodes elect a cleaner. It is unique to this load among all jobs.
    Stamp election_;
    std::chrono::milliseconds timeout_;
    // The channel for collectives. It is created on first use, with its own connection to the store.
    std::optional<worker::CollectiveChannel> channel_;
    // Whether this rank removes old files from its node's checkpoint directory.
    bool is_cleaner_;
    bool has_made_room_ = false;
    std::optional<std::pair<Stamp, Shard>> last_saved_;
};

}  // namespace ddl::state
