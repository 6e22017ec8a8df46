#include "state/checkpoints/shards.hpp"

#include <algorithm>

#include "base/concat.hpp"
#include "ddlaunch/state.hpp"
#include "wire/words.hpp"

namespace ddl::state {
namespace {

// The limit on one rank's result. It is small because rank 0 reads the results of all ranks in a single reply.
constexpr std::size_t kMaxRecordBytes = 1024;

// Runs `action`, and returns the message of its CheckpointError, or "" on success. The caller sends the message to the
// other ranks, which would wait in vain for this rank if it simply threw.
template <class Action>
std::string failure_of(Action&& action) {
    try {
        action();
        return {};
    } catch (const ddlaunch::CheckpointError& error) {
        const std::string_view text = error.what();
        return std::string(text.substr(text.find(' ') + 1));  // strips the prefix "checkpoint: "
    }
}

// Throws if `outcome`, the result that `rank` has sent, reports a failure. An outcome consists of `words` 64-bit
// numbers, followed by an error message if the rank has failed.
void throw_if_failed(std::string_view outcome, std::size_t words, std::size_t rank, std::uint64_t step) {
    const std::size_t size = words * wire::kWordBytes;
    if (outcome.size() != size) {
        throw_checkpoint_error(concat({"step ", std::to_string(step), " is not saved: rank ", std::to_string(rank),
                                       ": ", outcome.size() < size ? "its answer is damaged" : outcome.substr(size)}));
    }
}

std::string list_of_shards(const std::vector<std::string>& outcomes, std::uint64_t own_step) {
    std::string list;
    for (std::size_t rank = 0; rank < outcomes.size(); ++rank) {
        throw_if_failed(outcomes[rank], 2, rank, own_step);
        if (const std::uint64_t step = wire::word_at(outcomes[rank], 0); step != own_step) {
            throw_checkpoint_error(concat({"step ", std::to_string(own_step), " is not saved: rank ",
                                           std::to_string(rank), " saves its shard of step ", std::to_string(step)}));
        }
        list += wire::encode_words({wire::word_at(outcomes[rank], 1)});
    }
    return list;
}

std::string greatest_stamp(const std::vector<std::string>& stamps) {
    Stamp greatest;
    for (const std::string& one : stamps) {
        greatest = one.size() == kStampWords * wire::kWordBytes ? std::max(greatest, stamp_at(one, 0)) : greatest;
    }
    return encode_stamp(greatest);
}

std::string first_text(const std::vector<std::string>& texts) {
    const auto found = std::ranges::find_if_not(texts, &std::string::empty);
    return found == texts.end() ? "" : *found;
}

}  // namespace

ShardExchange::ShardExchange(ddlaunch::World world, std::int64_t attempt, const LoadTask& task,
                             std::chrono::milliseconds timeout)
    : world_(std::move(world)),
      attempt_(attempt),
      election_{task.mark.run, task.mark.generation, task.mark.sequence},
      timeout_(timeout),
      is_cleaner_(is_first_on_node(world_)) {
}

// Removes the leftovers of interrupted saves from the directories of all nodes. It ends with a barrier, so that no rank
// writes a shard before the cleanup is done.
void ShardExchange::make_room(CheckpointDirectory& directory, const Stamp& stamp) {
    Stamp newest;
    // Errors are ignored here. The same problem makes write_shard() fail, and that failure is reported to all ranks.
    failure_of([&] {
        is_cleaner_ = is_cleaner_ && directory.elect_cleaner(election_);
        newest = is_cleaner_ ? directory.newest_with_damaged() : Stamp();
    });
    const std::string anywhere = greatest_stamp({decide(encode_stamp(newest), greatest_stamp)});
    if (is_cleaner_) {
        directory.end_election(election_);
        failure_of([&] { directory.make_room(stamp, stamp_at(anywhere, 0)); });
    }
    static_cast<void>(decide("", first_text));
}

// Completes the checkpoint: rank 0 collects each rank's result (`own`) and writes the list of shards. Returns the stamp
// of the oldest checkpoint that is kept.
Stamp ShardExchange::commit(CheckpointDirectory& directory, const Stamp& stamp, const std::string& own) {
    const std::string outcome = decide(own, [&](const std::vector<std::string>& outcomes) {
        Stamp oldest;
        const std::string failure = failure_of([&] {
            const std::string list = list_of_shards(outcomes, stamp.step);
            const std::string_view part = list;
            const std::string error = failure_of([&] {
                oldest = directory.write(stamp, {&part, 1}, kShardListFormat);
            });
            throw_if_failed(error, 0, 0, stamp.step);
        });
        return encode_stamp(oldest) + failure;
    });
    if (const std::size_t size = kStampWords * wire::kWordBytes; outcome.size() != size) {
        throw_checkpoint_error(outcome.substr(std::min(size, outcome.size())));
    }
    return stamp_at(outcome, 0);
}

void ShardExchange::save(CheckpointDirectory& directory, const Stamp& stamp, Parts parts) {
    if (!std::exchange(has_made_room_, true)) {
        make_room(directory, stamp);
    }
    const Shard own{world_.rank, random_word()};
    const std::string failure = failure_of([&] { directory.write_shard(stamp, own, parts, is_cleaner_); });
    Stamp oldest;
    try {
        oldest = commit(directory, stamp, wire::encode_words({stamp.step, own.id}) + failure);
    } catch (const ddlaunch::CheckpointError&) {
        // The checkpoint has certainly failed, so remove the shard. After a StoreError the outcome would be unknown,
        // and the shard would have to stay.
        directory.remove_shard(stamp, own);
        throw;
    }
    if (const auto replaced = std::exchange(last_saved_, std::pair(stamp, own)); replaced && replaced->first == stamp) {
        directory.remove_shard(stamp, replaced->second);
    }
    // Rank 0 has labelled and cleaned its own directory in commit(), but this node may have a different disk.
    if (is_cleaner_ && world_.rank != 0) {
        directory.write_label();
        directory.remove_shards(oldest);
    }
}

Result<std::optional<Image>> ShardExchange::check(const CheckpointDirectory& directory, const Image& list,
                                                  const WaitLimit& limit) {
    std::optional<Image> own;
    std::string damage;
    for (int index = world_.rank; index < shard_count(list) && damage.empty(); index += world_.world_size) {
        auto shard = directory.read(list.stamp(), limit, shard_in(list, index));
        if (!shard) {
            damage = concat({"for rank ", std::to_string(world_.rank), ", ", shard.error().message});
        } else if (index == world_.rank) {
            own = std::move(*shard);
        }
    }
    if (const std::string found = decide(damage, first_text); !found.empty()) {
        return fail(found);
    }
    return own;
}

std::string ShardExchange::decide(const std::string& own, const worker::CollectiveChannel::Decider& decider) try {
    return channel().decide(own.substr(0, kMaxRecordBytes), decider, worker::Deadline(timeout_));
} catch (const ddlaunch::StoreError& error) {
    throw ddlaunch::StoreError(error.code(), concat({"checkpoint: exchanging shards: ", error.what()}));
}

worker::CollectiveChannel& ShardExchange::channel() {
    if (!channel_) {
        std::optional<ddlaunch::Store> store;
        if (world_.world_size > 1) {
            store = world_.connect_store({timeout_}).prefixed("ddlaunch/shards1/" + std::to_string(attempt_));
        }
        channel_.emplace(store, world_.rank, world_.world_size, /*is_private=*/true);
    }
    return *channel_;
}

}  // namespace ddl::state
