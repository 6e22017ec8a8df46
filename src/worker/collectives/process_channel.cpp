#include "worker/collectives/process_channel.hpp"

#include <memory>
#include <mutex>

#include "base/concat.hpp"
#include "ddlaunch/worker.hpp"
#include "worker/agent_link.hpp"
#include "worker/collectives/channel.hpp"
#include "worker/timed_wait.hpp"

namespace ddl::worker {
namespace {

using ddlaunch::StoreErrc;
using ddlaunch::StoreError;

enum class ElasticPhase { kBefore, kInRound, kAfter };

struct ProcessChannel {
    ddlaunch::World world = ddlaunch::World::from_environment();
    ElasticPhase phase = ElasticPhase::kBefore;
    std::mutex in_call;
    std::optional<CollectiveChannel> channel;

    void open(const CollectiveCall& call, const Deadline& deadline) {
        if (phase == ElasticPhase::kBefore && world.state_source >= 0) {
            throw StoreError(StoreErrc::kInvalid, describe(call) +
                                                      ": this process replaces a lost one, and its peers are inside "
                                                      "run_elastic; make the call in the training function");
        }
        std::optional<ddlaunch::Store> store;
        if (world.world_size > 1) {
            ddlaunch::StoreOptions options;
            options.connect_timeout = std::max(deadline.left(), ddlaunch::Store::kResyncLimit);
            store = world.connect_store(options).prefixed(
                concat({"ddlaunch/collectives1/", std::to_string(world.generation),
                        phase == ElasticPhase::kInRound ? "/round" : "/process"}));
        }
        channel.emplace(store, world.rank, world.world_size);
    }
};

// Holds the channel that the process currently uses. The pointer is shared, so that a call in progress on another
// thread keeps its channel when the round ends.
class CurrentChannel {
public:
    // The instance is never destroyed, so that a program can call collectives from its own static destructors.
    static CurrentChannel& of_process() {
        static auto* const instance = new CurrentChannel;
        return *instance;
    }

    std::shared_ptr<ProcessChannel> get() {
        const std::lock_guard<std::mutex> lock(mutex_);
        if (!current_) {
            current_ = std::make_shared<ProcessChannel>();
            current_->phase = phase_;
        }
        return current_;
    }

    void enter(ElasticPhase phase) {
        const std::lock_guard<std::mutex> lock(mutex_);
        phase_ = phase;
        current_.reset();
    }

private:
    std::mutex mutex_;
    ElasticPhase phase_ = ElasticPhase::kBefore;
    std::shared_ptr<ProcessChannel> current_;
};

}  // namespace

RoundCollectives::RoundCollectives() {
    CurrentChannel::of_process().enter(ElasticPhase::kInRound);
}

RoundCollectives::~RoundCollectives() {
    CurrentChannel::of_process().enter(ElasticPhase::kAfter);
}

}  // namespace ddl::worker

namespace ddlaunch::detail {

std::vector<std::string> run_collective(const CollectiveCall& call, std::string_view data, Store::Timeout timeout) {
    namespace worker = ddl::worker;
    const auto process = worker::CurrentChannel::of_process().get();
    // A rank may stay away for as long as it likes, as under MPI, because ddlaunch's hang watch names a real hang.
    const bool is_supervised = process->world.source == WorldSource::kDdlaunch;
    const Store::Timeout by_default = is_supervised ? Store::Timeout::max() : StoreOptions().timeout;
    const worker::Deadline deadline(timeout.count() < 0 ? by_default : timeout);
    const std::string request = worker::request_or_throw(call, data, process->world.rank, process->world.world_size);
    const std::unique_lock<std::mutex> lock(process->in_call, std::try_to_lock);
    if (!lock) {
        throw StoreError(StoreErrc::kInvalid,
                         worker::describe(call) + ": another thread is in a collective; call them one at a time");
    }
    if (!process->channel) {
        process->open(call, deadline);
    }
    const worker::TimedWait timed;
    std::vector<std::string> result = process->channel->run(call, request, deadline);
    ++worker::progress_page().collectives;
    return result;
}

}  // namespace ddlaunch::detail
