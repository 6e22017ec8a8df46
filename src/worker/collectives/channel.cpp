#include "worker/collectives/channel.hpp"

#include <algorithm>
#include <bit>
#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "worker/store_steps.hpp"

namespace ddl::worker {
namespace {

using ddlaunch::StoreErrc;
using ddlaunch::StoreError;

// This marker is appended to a session's result keys to close the session. No real result begins with it.
constexpr std::string_view kSessionClosed = "x";
constexpr std::string_view kLastSession = "last";
constexpr std::uint64_t kFirstSafeStep = 2;  // closing a session touches only the keys of steps 0 and 1
constexpr std::int64_t kMaxNamedRanks = 16;
constexpr std::int64_t kMaxExactCount = 64;
constexpr char kCollective[] = "collective";

}  // namespace

std::string request_or_throw(const CollectiveCall& call, std::string_view data, int rank, int world_size) {
    auto request = encode_request(call, data, rank, world_size);
    if (!request) {
        throw StoreError(StoreErrc::kInvalid, request.error().message);
    }
    return *std::move(request);
}

CollectiveChannel::CollectiveChannel(const std::optional<ddlaunch::Store>& store, int rank, int world_size,
                                     bool is_private)
    : rank_(rank), world_size_(world_size), step_(is_private ? kFirstSafeStep : 0), claimed_(is_private) {
    if (store) {
        store_ = store->prefixed(std::to_string(world_size));
    }
}

std::vector<std::string> CollectiveChannel::run(const CollectiveCall& call, const std::string& request,
                                                const Deadline& deadline) {
    const std::string bytes =
        store_ ? result_of(describe(call) + ": ", request, {}, deadline) : encode_result(combine_requests({request}));
    auto result = decode_result(bytes, call, world_size_);
    if (!result) {
        throw StoreError(StoreErrc::kInvalid, result.error().message);
    }
    return *std::move(result);
}

std::string CollectiveChannel::decide(const std::string& own, const Decider& decider, const Deadline& deadline) {
    static_cast<void>(request_or_throw({}, {}, rank_, world_size_));  // throws if the world has too many ranks
    return store_ ? result_of("", own, decider, deadline) : decider({own});
}

std::string CollectiveChannel::result_of(const std::string& name, const std::string& request, const Decider& decider,
                                         const Deadline& deadline) {
    if (unfinished_ && unfinished_ != request) {
        throw StoreError(StoreErrc::kInvalid,
                         name + "the previous collective failed; repeat that call before making another");
    }
    unfinished_ = request;
    reply_limit_ = std::max(deadline.left(), ddlaunch::Store::kResyncLimit);
    for (;;) {
        if (!claimed_) {
            claim_rank();
        }
        const std::string own = step_ == 0 ? request_or_throw({}, {}, rank_, world_size_) : request;
        const std::vector<std::string> requests = post_and_wait(name, own, decider != nullptr, deadline);
        std::string result = finish_step(combines_ ? std::optional(combine(requests, decider)) : std::nullopt);
        posted_ = false;
        if (step_ < kFirstSafeStep && result.starts_with(kSessionClosed)) {
            claimed_ = false;
        } else if (step_++ > 0) {
            unfinished_.reset();
            return result;
        }
    }
}

void CollectiveChannel::claim_rank() {
    session_ = std::max(session_, store_->add(kLastSession, 0, reply_limit_));
    while (store_->add(key(0, "claim" + std::to_string(rank_)), 1, reply_limit_) > 1) {
        // Close the session. Appending wakes the ranks that wait, and preserves a result that they have yet to read.
        store_->append(key(0, "result"), kSessionClosed, reply_limit_);
        store_->append(key(1, "result"), kSessionClosed, reply_limit_);
        ++session_;
    }
    step_ = 0;
    claimed_ = true;
}

// Stores this rank's request for the current step. On the rank that combines the requests, returns the requests of all
// ranks. Every other rank waits until the result exists, and gets an empty vector.
std::vector<std::string> CollectiveChannel::post_and_wait(const std::string& name, const std::string& request,
                                                          bool is_decided, const Deadline& deadline) {
    const std::string result = key(step_, "result");
    // After a timeout, look up which ranks are missing and then check once more, since the step may end meanwhile.
    for (std::string missing;; missing = missing_ranks()) {
        StoreSteps steps(*store_, deadline.left(), kCollective);
        if (!std::exchange(posted_, true)) {
            steps.set(key(step_, std::to_string(rank_)), request);
            steps.post_add(key(step_, "count"), 1);
            steps.post_wait(result);
            const bool is_last = steps.integer() == world_size_;
            combines_ = is_decided ? rank_ == 0 : is_last;
        }
        if (!combines_ && steps.wait_for(result)) {
            return {};
        }
        if (auto requests = combines_ ? steps.read_all(request_keys()) : std::nullopt) {
            return *std::move(requests);
        }
        if (!missing.empty()) {
            throw StoreError(StoreErrc::kTimeout, concat({name, "timed out waiting for ", missing}));
        }
    }
}

// Combines the requests into the result. The write of the result is only queued, and is sent to the store together with
// this rank's next requests.
std::string CollectiveChannel::combine(const std::vector<std::string>& requests, const Decider& decider) {
    std::string result = decider ? decider(requests) : encode_result(combine_requests(requests));
    StoreSteps steps(*store_, reply_limit_, kCollective);
    if (step_ == 0) {
        steps.set(kLastSession, std::to_string(session_));
    } else if (step_ == 1) {
        // The ranks do not count themselves out of step 0. All of them have read its result by now.
        steps.remove(key(0, "count"));
        steps.remove(key(0, "result"));
    }
    steps.set(key(step_, "result"), result);
    return result;
}

// Ends the current step: returns the result, which is read from the store unless this rank has computed it, and deletes
// this rank's keys. The keys of a closed session are left alone, because a rank may still combine them.
std::string CollectiveChannel::finish_step(std::optional<std::string> result) {
    StoreSteps steps(*store_, reply_limit_, kCollective);
    if (!result) {
        steps.post_get(key(step_, "result"));
    }
    const std::string rank = std::to_string(rank_);
    if (step_ < kFirstSafeStep) {
        if (!result) {
            result = steps.blob();
        }
        if (step_ == 0 || result->starts_with(kSessionClosed)) {
            return *std::move(result);
        }
        steps.post_compare_set(kLastSession, std::to_string(session_), std::to_string(session_ + 1));
        steps.remove(key(0, "claim" + rank));
        steps.remove(key(0, rank));
    }
    steps.remove(key(step_, rank));
    for (const std::string& diagnosis : std::exchange(diagnoses_, {})) {
        steps.forget_diagnosis(diagnosis, world_size_);
    }
    steps.post_add(key(step_, "count"), 1);
    if (step_ < kFirstSafeStep) {
        static_cast<void>(steps.blob());
    } else if (!result) {
        result = steps.blob();
    }
    if (steps.integer() == std::int64_t{2} * world_size_) {
        steps.tidy([&] {
            steps.remove(key(step_, "count"));
            steps.remove(key(step_, "result"));
        });
    }
    return *std::move(result);
}

// Returns a text that names the ranks which have not made the current call. Ranks that count the same number of missing
// ranks share one search. Above kMaxExactCount, they share it if their counts have the same order of magnitude.
std::string CollectiveChannel::missing_ranks() {
    StoreSteps steps(*store_, {}, kCollective);
    const std::int64_t absent = world_size_ - steps.add(key(step_, "count"), 0);
    const auto digits = static_cast<std::int64_t>(std::bit_width(static_cast<std::uint64_t>(absent)));
    const std::int64_t kind = std::min(absent, kMaxExactCount + digits);
    const std::string& diagnosis = *diagnoses_.insert(key(step_, "missing" + std::to_string(kind))).first;
    return steps.diagnose(diagnosis, world_size_, "some ranks", [&]() -> std::string {
        std::vector<std::string> named;
        for (const std::size_t rank : steps.find_absent(request_keys(), absent > 0 ? kMaxNamedRanks : 0)) {
            named.push_back(std::to_string(rank));
        }
        if (named.empty()) {
            return "a rank that has made the call, but has not finished it";
        }
        const std::int64_t more = std::ssize(named) == kMaxNamedRanks ? absent - kMaxNamedRanks : 0;
        return concat({named.size() == 1 ? "rank " : "ranks ", join(named, ", "),
                       more > 0 ? concat({" and ", std::to_string(more), " more"}) : ""});
    });
}

std::string CollectiveChannel::key(std::uint64_t step, std::string_view name) const {
    return concat({std::to_string(session_), "/", std::to_string(step), "/", name});
}

std::vector<std::string> CollectiveChannel::request_keys() const {
    std::vector<std::string> keys;
    for (int rank = 0; rank < world_size_; ++rank) {
        keys.push_back(key(step_, std::to_string(rank)));
    }
    return keys;
}

}  // namespace ddl::worker
