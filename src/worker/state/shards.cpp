#include "worker/state/shards.hpp"

#include <algorithm>

#include "base/concat.hpp"
#include "ddlaunch/state.hpp"
#include "wire/words.hpp"

namespace ddl::worker {
namespace {

constexpr CollectiveCall kFromAll{CollectiveKind::kAllGatherAnySize, 1};
constexpr CollectiveCall kFromRankZero{CollectiveKind::kBroadcastAnySize, 1};

// The other ranks must hear of a failure, or they would wait for this one. Empty: there was none.
template <class Action>
std::string failure_of(Action&& action) {
    try {
        action();
        return {};
    } catch (const ddlaunch::CheckpointError& error) {
        const std::string_view text = error.what();
        return std::string(text.substr(text.find(' ') + 1));  // without "checkpoint: "
    }
}

// An outcome is `words` numbers, followed by the text of a failure if there was one.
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

}  // namespace

ShardExchange::ShardExchange(ddlaunch::World world, std::int64_t attempt, std::chrono::milliseconds timeout)
    : world_(std::move(world)), attempt_(attempt), timeout_(timeout) {
}

// No rank writes before every node has removed the remains of interrupted saves.
void ShardExchange::make_room(CheckpointDirectory& directory, const Stamp& stamp) {
    const bool is_first = is_first_on_node(world_);
    Stamp newest;
    // What fails here fails again in write_shard(), whose error all ranks hear of.
    failure_of([&] { newest = is_first ? directory.newest_with_damaged() : Stamp(); });
    for (const std::string& other : exchange(kFromAll, is_first ? encode_stamp(newest) : "")) {
        newest = other.size() == kStampWords * wire::kWordBytes ? std::max(newest, stamp_at(other, 0)) : newest;
    }
    if (is_first) {
        failure_of([&] { directory.make_room(stamp, newest); });
    }
    static_cast<void>(exchange(kFromAll, ""));
}

void ShardExchange::save(CheckpointDirectory& directory, const Stamp& stamp, Parts parts) {
    if (!std::exchange(has_made_room_, true)) {
        make_room(directory, stamp);
    }
    const Shard own{world_.rank, random_word()};
    std::string failure = failure_of([&] { directory.write_shard(stamp, own, parts); });
    const std::vector<std::string> outcomes = exchange(kFromAll, wire::encode_words({stamp.step, own.id}) + failure);
    Stamp oldest;
    try {
        const std::string list = list_of_shards(outcomes, stamp.step);
        if (world_.rank == 0) {
            const std::string_view data = list;
            failure = failure_of([&] { oldest = directory.write(stamp, {&data, 1}, kShardListFormat); });
        }
        const std::string outcome = exchange(kFromRankZero, encode_stamp(oldest) + failure).front();
        throw_if_failed(outcome, kStampWords, 0, stamp.step);
        oldest = stamp_at(outcome, 0);
    } catch (const ddlaunch::CheckpointError&) {
        // Unlike after a StoreError, it is known that the shard does not count.
        directory.remove_shard(stamp, own);
        throw;
    }
    if (const auto replaced = std::exchange(last_saved_, std::pair(stamp, own)); replaced && replaced->first == stamp) {
        directory.remove_shard(stamp, replaced->second);
    }
    if (world_.local_rank == 0 && world_.rank != 0) {  // its disk may not be rank 0's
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
    for (const std::string& found : exchange(kFromAll, damage)) {
        if (!found.empty()) {
            return fail(found);
        }
    }
    return own;
}

std::vector<std::string> ShardExchange::exchange(const CollectiveCall& call, std::string_view data) {
    try {
        if (!channel_) {
            std::optional<ddlaunch::Store> store;
            if (world_.world_size > 1) {
                store = world_.connect_store({timeout_}).prefixed("ddlaunch/shards1/" + std::to_string(attempt_));
            }
            channel_.emplace(store, world_.rank, world_.world_size);
        }
        return channel_->run(call, request_or_throw(call, data, world_.rank, world_.world_size), Deadline(timeout_));
    } catch (const ddlaunch::StoreError& error) {
        throw ddlaunch::StoreError(error.code(), concat({"checkpoint: exchanging shards: ", error.what()}));
    }
}

}  // namespace ddl::worker
