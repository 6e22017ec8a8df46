#include "worker/collectives/channel.hpp"

#include <algorithm>

#include "base/concat.hpp"
#include "base/text.hpp"

namespace ddl::worker {
namespace {

using ddlaunch::StoreErrc;
using ddlaunch::StoreError;

constexpr std::string_view kSessionClosed = "x";  // no result begins with it
constexpr std::string_view kLastSession = "last";
constexpr std::size_t kMaxNamedRanks = 16;

}  // namespace

std::string request_or_throw(const CollectiveCall& call, std::string_view data, int rank, int world_size) {
    auto request = encode_request(call, data, rank, world_size);
    if (!request) {
        throw StoreError(StoreErrc::kInvalid, request.error().message);
    }
    return *std::move(request);
}

CollectiveChannel::CollectiveChannel(const std::optional<ddlaunch::Store>& store, int rank, int world_size)
    : rank_(rank), world_size_(world_size) {
    if (store) {
        store_ = store->prefixed(std::to_string(world_size));
    }
}

std::vector<std::string> CollectiveChannel::run(const CollectiveCall& call, const std::string& request,
                                                const Deadline& deadline) {
    if (!unfinished_.empty() && unfinished_ != request) {
        throw StoreError(StoreErrc::kInvalid,
                         describe(call) + ": the previous collective failed; repeat that call before making another");
    }
    unfinished_ = request;
    reply_limit_ = std::max(deadline.left(), ddlaunch::Store::kResyncLimit);
    const std::string bytes = store_ ? result_of(call, request, deadline) : encode_result(combine_requests({request}));
    unfinished_.clear();
    auto result = decode_result(bytes, call, world_size_);
    if (!result) {
        throw StoreError(StoreErrc::kInvalid, result.error().message);
    }
    return *std::move(result);
}

std::string CollectiveChannel::result_of(const CollectiveCall& call, const std::string& request,
                                         const Deadline& deadline) {
    for (;;) {
        if (!claimed_) {
            claim_rank();
        }
        auto result =
            posted_ ? std::nullopt : post(step_ == 0 ? request_or_throw({}, {}, rank_, world_size_) : request);
        posted_ = true;
        if (!result) {
            result = await_result(call, deadline);
        }
        posted_ = false;
        if (result->starts_with(kSessionClosed)) {
            claimed_ = false;
        } else if (step_++ > 0) {
            return *std::move(result);
        }
    }
}

void CollectiveChannel::claim_rank() {
    session_ = std::max(session_, store_->add(kLastSession, 0, reply_limit_));
    while (store_->add(key(0, "claim" + std::to_string(rank_)), 1, reply_limit_) > 1) {
        // Appending wakes those who wait, and spares a result that they have yet to read.
        store_->append(key(0, "result"), kSessionClosed, reply_limit_);
        store_->append(key(1, "result"), kSessionClosed, reply_limit_);
        ++session_;
    }
    step_ = 0;
    claimed_ = true;
}

// The result, if this rank is the last.
std::optional<std::string> CollectiveChannel::post(const std::string& request) {
    std::optional<std::string> result;
    store_->set(key(step_, std::to_string(rank_)), request, reply_limit_);
    if (store_->add(key(step_, "count"), 1, reply_limit_) == world_size_) {
        result = encode_result(combine_requests(store_->multi_get(request_keys(0, world_size_), reply_limit_)));
        store_->set(key(step_, "result"), *result, reply_limit_);
        if (step_ == 0) {
            store_->set(kLastSession, std::to_string(session_), reply_limit_);
        } else {
            store_->delete_key(key(step_ - 1, "count"), reply_limit_);
            store_->delete_key(key(step_ - 1, "result"), reply_limit_);
        }
    }
    if (step_ > 0) {
        store_->delete_key(key(step_ - 1, std::to_string(rank_)), reply_limit_);
    }
    return result;
}

std::string CollectiveChannel::await_result(const CollectiveCall& call, const Deadline& deadline) {
    const std::string result_key = key(step_, "result");
    try {
        return store_->get(result_key, deadline.left());
    } catch (const StoreError& error) {
        if (error.code() != StoreErrc::kTimeout) {
            throw;
        }
    }
    reply_limit_ = ddlaunch::Store::kResyncLimit;
    const std::string missing = missing_ranks();
    if (auto late = store_->try_get(result_key, reply_limit_)) {
        return *std::move(late);
    }
    throw StoreError(StoreErrc::kTimeout, concat({describe(call), ": timed out waiting for ", missing}));
}

std::string CollectiveChannel::missing_ranks() {
    const std::int64_t absent = world_size_ - store_->add(key(step_, "count"), 0, reply_limit_);
    std::vector<std::string> named;
    find_missing(0, world_size_, named);
    if (named.empty()) {
        return "a rank that has made the call, but has not finished it";
    }
    const std::int64_t more = named.size() == kMaxNamedRanks ? absent - std::ssize(named) : 0;
    return concat({named.size() == 1 ? "rank " : "ranks ", join(named, ", "),
                   more > 0 ? concat({" and ", std::to_string(more), " more"}) : ""});
}

// By halving, since the store only tells whether all of some keys exist.
void CollectiveChannel::find_missing(int first, int end, std::vector<std::string>& found) {
    if (found.size() == kMaxNamedRanks || store_->check(request_keys(first, end), reply_limit_)) {
        return;
    }
    if (end - first == 1) {
        found.push_back(std::to_string(first));
        return;
    }
    find_missing(first, (first + end) / 2, found);
    find_missing((first + end) / 2, end, found);
}

std::string CollectiveChannel::key(std::uint64_t step, std::string_view name) const {
    return concat({std::to_string(session_), "/", std::to_string(step), "/", name});
}

std::vector<std::string> CollectiveChannel::request_keys(int first, int end) const {
    std::vector<std::string> keys;
    for (int rank = first; rank < end; ++rank) {
        keys.push_back(key(step_, std::to_string(rank)));
    }
    return keys;
}

}  // namespace ddl::worker
