// Saving and checking a checkpoint of which each rank has its own part.
//
// Each rank writes a shard under a new name. Rank 0 then writes the list of those names as the checkpoint's own file.
// So shards count only when all are durable, and the checkpoint is found, ordered and removed like any other.
// Only rank 0 gets the ranks' records, and of the nodes that share a directory one is elected to clean it. With a rank
// of release 0.2.0 in the job, all do as that did: each rank gets all records, and each node cleans.
// Owned by Checkpoints, from one load to the next. All ranks make each call, and all get the same outcome.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "state/compat/directory.hpp"
#include "state/compat/load_plan.hpp"
#include "worker/collectives/channel.hpp"

namespace ddl::state {

class ShardExchange {
public:
    // `attempt` and `task` are what the ranks have agreed on in the load.
    ShardExchange(ddlaunch::World world, std::int64_t attempt, const LoadTask& task, std::chrono::milliseconds timeout);

    void save(CheckpointDirectory& directory, const Stamp& stamp, Parts parts);
    // The ranks read every shard once between them. Returns the one with this rank's number, if there is one.
    // Error: a shard is damaged or gone.
    [[nodiscard]] Result<std::optional<Image>> check(const CheckpointDirectory& directory, const Image& list,
                                                     const WaitLimit& limit);

private:
    void make_room(CheckpointDirectory& directory, const Stamp& stamp);
    [[nodiscard]] Stamp commit(CheckpointDirectory& directory, const Stamp& stamp, const std::string& own);
    [[nodiscard]] std::string decide(const std::string& own, const worker::CollectiveChannel::Decider& decider);
    [[nodiscard]] std::vector<std::string> exchange(const worker::CollectiveCall& call, std::string_view data);
    [[nodiscard]] worker::CollectiveChannel& channel();

    ddlaunch::World world_;
    std::int64_t attempt_;
    Stamp election_;  // names this load among all jobs that use the directory
    bool are_all_current_;
    std::chrono::milliseconds timeout_;
    std::optional<worker::CollectiveChannel> channel_;  // with a connection of its own, made at the first call
    bool is_cleaner_;                                   // of this node's directory
    bool has_made_room_ = false;
    std::optional<std::pair<Stamp, Shard>> last_saved_;
};

}  // namespace ddl::state
