#include "worker/nccl/roots.hpp"

#include <cstddef>

#include "base/concat.hpp"
#include "ddlaunch/group_meeting.hpp"
#include "worker/nccl/results.hpp"
#include "worker/world_variables.hpp"

namespace ddl::worker::nccl {
namespace {

constexpr int kScalableVersion = 22300;  // NCCL 2.23 introduced ncclCommInitRankScalable
constexpr std::size_t kIdBytes = 128;    // NCCL_UNIQUE_ID_BYTES

}  // namespace

int number_of_roots(int ranks, int ranks_per_root, int version, const std::string& who) {
    const std::string option = who + ": ranks_per_root=" + std::to_string(ranks_per_root);
    if (ranks_per_root < 0) {
        throw Error(Errc::kInvalid, option + " is negative");
    }
    if (version < kScalableVersion && ranks_per_root > 0) {
        throw Error(Errc::kUnsupported, option + " needs ncclCommInitRankScalable (NCCL 2.23 or newer); the library " +
                                            "here is " + std::to_string(version));
    }
    const int per_root = ranks_per_root > 0 ? ranks_per_root : ddlaunch::nccl::kRanksPerRoot;
    // With NCCL_COMM_ID, every unique id names the same address, so there can be only one root.
    return version < kScalableVersion || !text_of("NCCL_COMM_ID").empty() ? 1 : (ranks - 1) / per_root + 1;
}

int root_of(int rank, int ranks, int roots) {
    const int least = ranks / roots;
    const int longer = ranks % roots;
    const int in_longer = longer * (least + 1);
    if (rank < in_longer) {
        return rank % (least + 1) == 0 ? rank / (least + 1) : -1;
    }
    return (rank - in_longer) % least == 0 ? longer + (rank - in_longer) / least : -1;
}

std::string make_id(const ddl_nccl_calls& calls, const std::string& who) {
    std::string id(kIdBytes, '\0');
    if (const int result = calls.unique_id(id.data()); result != kSuccess) {
        throw nccl_error(calls, result, who + ": ncclGetUniqueId");
    }
    return id;
}

std::string join_ids(const std::vector<std::string>& values, const std::string& who) {
    std::string ids;
    for (const std::string& value : values) {
        if (value.size() != kIdBytes) {
            throw Error(Errc::kInvalid,
                        who + ": the store has no unique id for root " + std::to_string(ids.size() / kIdBytes));
        }
        ids += value;
    }
    return ids;
}

bool StoredIds::are_combined() const {
    return roots_ > 1 && static_cast<std::size_t>(roots_) * kIdBytes <= wire::kMaxValueBytes;
}

void StoredIds::post_offer(StoreSteps& steps) const {
    if (are_combined()) {
        steps.post_compare_set("ids/combiner", "", rank_);
    }
}

void StoredIds::read_answer(StoreSteps& steps) {
    is_combiner_ = are_combined() && steps.blob() == rank_;
}

std::string StoredIds::key_of(int root) const {
    return concat({"id/", std::to_string(root), ".", std::to_string(roots_)});
}

std::string StoredIds::awaited_key() const {
    return are_combined() ? concat({"ids/", std::to_string(roots_)}) : key_of(0);
}

std::vector<std::string> StoredIds::root_keys() const {
    std::vector<std::string> keys;
    for (int root = 0; root < roots_; ++root) {
        keys.push_back(key_of(root));
    }
    return keys;
}

std::vector<std::string> StoredIds::all_keys() const {
    std::vector<std::string> keys = root_keys();
    keys.push_back(awaited_key());
    keys.emplace_back("ids/combiner");
    return keys;
}

std::optional<std::string> StoredIds::collect(StoreSteps& steps, const std::string& who) const {
    const bool reads_roots = is_combiner_ || !are_combined();
    auto values = steps.read_all(reads_roots ? root_keys() : std::vector{awaited_key()});
    if (!values) {
        return std::nullopt;
    }
    std::string ids = reads_roots ? join_ids(*values, who) : std::move(values->front());
    if (ids.size() != static_cast<std::size_t>(roots_) * kIdBytes) {
        throw Error(Errc::kInvalid, who + ": the store has no unique ids");
    }
    if (is_combiner_) {
        steps.set(awaited_key(), ids);
        steps.flush();
    }
    return ids;
}

}  // namespace ddl::worker::nccl

namespace ddlaunch::nccl::detail {

std::string exchange_id_bytes(const ddl_nccl_calls& calls, const Group& group, Store space, int roots,
                              std::chrono::milliseconds timeout) {
    namespace own = ddl::worker::nccl;
    const std::string who = ddlaunch::detail::label("communicator", group);
    if (roots < 1 || roots > group.size() || group.rank < 0) {
        throw Error(Errc::kInvalid, who + ": exchange_ids needs a member of the group, and from 1 to " +
                                        std::to_string(group.size()) + " roots");
    }
    space = space.prefixed(group.name);
    ddl::worker::StoreSteps steps(space, timeout, who);
    own::StoredIds stored(roots, group.rank);
    if (const int root = own::root_of(group.rank, group.size(), roots); root >= 0) {
        steps.set(stored.key_of(root), own::make_id(calls, who));
    }
    stored.post_offer(steps);
    steps.post_wait(stored.awaited_key());
    stored.read_answer(steps);
    auto ids = stored.collect(steps, who);
    if (!ids) {
        throw StoreError(StoreErrc::kTimeout, who + ": timed out waiting for the unique ids of the roots");
    }
    steps.tidy([&] {
        if (steps.add("ids/readers", 1) == group.size()) {
            steps.remove("ids/readers");
            for (const std::string& key : stored.all_keys()) {
                steps.remove(key);
            }
        }
    });
    return *std::move(ids);
}

}  // namespace ddlaunch::nccl::detail
