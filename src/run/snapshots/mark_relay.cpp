#include "run/snapshots/mark_relay.hpp"

#include <chrono>
#include <filesystem>
#include <system_error>
#include <utility>

namespace ddl::run {
namespace {

// The pause between two broadcasts, per node of the job. It limits the traffic if a program saves in every step.
constexpr auto kPausePerNode = std::chrono::milliseconds(1);

// Returns the job-wide name of a mark, which includes the worker's working directory only if the worker has changed
// that directory. Nodes may be launched in different directories, and must still arrive at the same name.
std::uint64_t name_within_job(std::uint64_t name, std::string_view working_directory) {
    std::error_code error;
    const std::string own = std::filesystem::current_path(error).string().substr(0, wire::kMaxMarkDirectoryBytes);
    const bool has_changed = !working_directory.empty() && working_directory != own;
    return has_changed ? name ^ std::hash<std::string_view>()(working_directory) : name;
}

}  // namespace

MarkRelay::MarkRelay(net::Loop& loop, core::JobMemory& memory, Send send, std::function<bool()> follows)
    : memory_(memory), send_(std::move(send)), follows_(std::move(follows)), pause_(loop) {
}

std::string MarkRelay::on_request(std::string_view request) {
    auto mark = wire::decode_mark(request);
    if (!mark) {
        return "";
    }
    mark->name = name_within_job(mark->name, request.substr(wire::kMarkBytes));
    if (memory_.marks().merge(*mark)) {
        spread();
    }
    return wire::encode_mark(memory_.marks().find(mark->name));
}

void MarkRelay::on_marks(core::Party from, std::string_view encoded) {
    if (memory_.marks().merge(encoded) && from != core::kRemoteCoordinator) {
        spread();
    } else if (from == core::kRemoteCoordinator) {
        // These marks came from the coordinator, so they need not be sent back to it.
        static_cast<void>(memory_.marks().take_news());
    }
}

void MarkRelay::on_welcome() {
    tell(core::kRemoteCoordinator, memory_.marks().encode());
}

void MarkRelay::on_node_ready(PeerId node) {
    nodes_.insert(node);
    tell({core::Party::Way::kPort, node}, memory_.marks().encode());
}

void MarkRelay::on_node_gone(PeerId node) {
    nodes_.erase(node);
}

void MarkRelay::spread() {
    if (follows_()) {
        tell(core::kRemoteCoordinator, memory_.marks().take_news());
        return;
    }
    has_unsent_news_ = is_pausing_;
    if (std::exchange(is_pausing_, true)) {
        return;
    }
    const std::string news = memory_.marks().take_news();
    for (const PeerId node : nodes_) {
        tell({core::Party::Way::kPort, node}, news);
    }
    pause_.start(kPausePerNode * std::ssize(nodes_), [this] {
        is_pausing_ = false;
        if (has_unsent_news_) {
            spread();
        }
    });
}

void MarkRelay::tell(core::Party to, std::string encoded) {
    if (!encoded.empty()) {
        send_(to, {control::Marks{std::move(encoded), memory_.launch()}});
    }
}

}  // namespace ddl::run
