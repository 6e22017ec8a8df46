#include "state/peers/agent_memory.hpp"

#include <unistd.h>

#include <array>
#include <cerrno>
#include <climits>
#include <cstdlib>
#include <utility>

#include "base/concat.hpp"
#include "os/unix_socket.hpp"
#include "state/format/checksum.hpp"
#include "wire/worker_message.hpp"
#include "worker/agent_link.hpp"

namespace ddl::state {

AgentMemory::AgentMemory(const std::string& name, std::uint64_t generation)
    : AgentMemory(wire::StateRequest{checksum_of(name), generation}) {
    is_relative_ = !name.empty() && name.front() != '/';
}

AgentMemory::AgentMemory(const wire::StateRequest& request) : request_(request) {
    if (const char* const path = std::getenv(wire::kAgentSocketVariable)) {
        socket_ = path;
    }
}

std::optional<Image> AgentMemory::get(const WaitLimit& limit) {
    os::Fd held = exchange(-1, limit);
    return held ? std::optional(Image(std::move(held))) : std::nullopt;
}

void AgentMemory::put(int state, const WaitLimit& limit) {
    exchange(state, limit);
}

os::Fd AgentMemory::send_mark(wire::CheckpointMark mark) const {
    mark.name = request_.name;
    std::array<char, PATH_MAX> path{};
    const std::string_view directory = is_relative_ && ::getcwd(path.data(), path.size()) != nullptr ? path.data() : "";
    const std::string request =
        concat({wire::kMarkMagic, wire::encode_mark(mark), directory.substr(0, wire::kMaxMarkDirectoryBytes)});
    os::Fd agent = available() ? worker::connect_to_agent(socket_) : os::Fd();
    return agent && os::send_whole(agent.get(), request) ? std::move(agent) : os::Fd();
}

wire::CheckpointMark AgentMemory::get_mark(const WaitLimit& limit) const {
    const os::Fd agent = send_mark({});
    os::Fd unused;
    const std::string answer = agent ? receive_agent_answer(agent.get(), unused, limit) : "";
    return wire::decode_mark(answer).value_or(wire::CheckpointMark());
}

void AgentMemory::put_mark(const wire::CheckpointMark& mark) const {
    static_cast<void>(send_mark(mark));
}

os::Fd AgentMemory::exchange(int passed, const WaitLimit& limit) {
    const os::Fd agent = available() ? worker::connect_to_agent(socket_) : os::Fd();
    if (available() && !agent && (errno == EMFILE || errno == ENFILE)) {
        throw_with_errno("socket");
    }
    os::Fd held;
    const bool is_sent = agent && os::send_whole(agent.get(), wire::encode_state_request(request_), passed);
    const std::string answer = is_sent ? receive_agent_answer(agent.get(), held, limit) : "";
    switch (static_cast<wire::StateAnswer>(answer.empty() ? '\0' : answer.back())) {
        case wire::StateAnswer::kDone:
            return held;
        case wire::StateAnswer::kOtherRound:
            throw_checkpoint_error(concat({"generation ", std::to_string(request_.generation),
                                           " is over: create a new Checkpoints object in each round"}));
        case wire::StateAnswer::kTooMany:
            throw_checkpoint_error(concat(
                {"an agent keeps the states of at most ", std::to_string(wire::kMaxHeldStates), " directories"}));
    }
    socket_.clear();
    return {};
}

}  // namespace ddl::state
