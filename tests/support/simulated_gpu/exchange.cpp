#include "exchange.hpp"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <mutex>

#include "memory.hpp"

namespace simulated_gpu {
namespace {

constexpr int kGarbageByte = 0x5a;  // a large number in every type, so that no tolerance hides it

struct Waiting {
    uint64_t communicator_hash = 0;  // a later communicator may get the same address
    std::vector<Transfer> transfers;
};

struct Exchange {
    std::mutex mutex;
    std::map<const void*, Waiting> waiting;
    std::map<std::string, int> message_counts;
};

Exchange& exchange() {
    static auto* one = new Exchange;  // NCCL's threads outlive static objects
    return *one;
}

const char* exchange_folder() {
    static const char* const folder = std::getenv("SIMULATED_GPU_EXCHANGE_FOLDER");
    return folder;
}

Bytes consume(const std::string& path) {
    Bytes bytes(std::filesystem::file_size(path));
    std::ifstream(path, std::ios::binary).read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
    std::filesystem::remove(path);
    return bytes;
}

}  // namespace

// Sender and receiver count the messages of a route separately, since both may be in this process.
std::string Transfer::next_file(int sender, int receiver, const char* side) const {
    const std::string route = std::string(exchange_folder()) + "/" + std::to_string(plan_.member.communicator_hash) +
                              (plan_.is_collective ? "-collective-" : "-direct-") + std::to_string(sender) + "-" +
                              std::to_string(receiver) + "-";
    const std::lock_guard lock(exchange().mutex);
    return route + std::to_string(exchange().message_counts[route + side]++);
}

// A message is a link to a finished file, so that no receiver sees a part of it.
void Transfer::start() {
    const int rank = plan_.member.rank;
    const std::string draft = next_file(rank, rank, "draft") + ".draft";
    std::ofstream(draft, std::ios::binary)
        .write(static_cast<const char*>(plan_.input), static_cast<std::streamsize>(plan_.input_size));
    for (const int receiver : plan_.receivers) {
        std::filesystem::create_hard_link(draft, next_file(rank, receiver, "sent"));
    }
    std::filesystem::remove(draft);
    for (const int sender : plan_.senders) {
        awaited_files_.push_back(next_file(sender, rank, "received"));
    }
    started_ = true;
}

bool Transfer::advance() {
    if (!is_exchange_enabled()) {
        return true;
    }
    if (!started_) {
        start();
    }
    const auto has_arrived = [](const std::string& path) {
        return access(path.c_str(), F_OK) == 0;
    };
    if (!finished_ && std::all_of(awaited_files_.begin(), awaited_files_.end(), has_arrived)) {
        std::vector<Bytes> inputs(awaited_files_.size());
        std::transform(awaited_files_.begin(), awaited_files_.end(), inputs.begin(), consume);
        plan_.finish(inputs);
        finished_ = true;
    }
    return finished_;
}

void Transfer::abort() const {
    if (!finished_) {
        fill_if_allocated(plan_.output, kGarbageByte, plan_.output_size);
    }
}

bool is_exchange_enabled() {
    return exchange_folder() != nullptr;
}

void add_transfer(Transfer::Plan plan) {
    const std::lock_guard lock(exchange().mutex);
    Waiting& waiting = exchange().waiting[plan.member.device_communicator];
    if (waiting.communicator_hash != plan.member.communicator_hash) {
        waiting = {plan.member.communicator_hash, {}};
    }
    waiting.transfers.emplace_back(std::move(plan));
}

void drop_last_transfer(const void* device_communicator) {
    const std::lock_guard lock(exchange().mutex);
    auto& transfers = exchange().waiting[device_communicator].transfers;
    if (!transfers.empty()) {
        transfers.pop_back();
    }
}

std::vector<Transfer> take_transfers(const void* device_communicator) {
    const std::lock_guard lock(exchange().mutex);
    auto entry = exchange().waiting.extract(device_communicator);
    return entry ? std::move(entry.mapped().transfers) : std::vector<Transfer>();
}

}  // namespace simulated_gpu
