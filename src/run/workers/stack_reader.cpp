#include "run/workers/stack_reader.hpp"

#include <sys/socket.h>

#include <utility>

#include "os/fd_pair.hpp"
#include "stacks/stack_service.hpp"

namespace ddl::run {

static_assert(stacks::kMaxAnswerBytes <= HelperProcess::kMaxPacketBytes);

StackReader::StackReader(Children& children, std::function<void(const std::string&)> warn)
    : warn_(std::move(warn)), helper_(children, nullptr, [this] {
          sampler_.reset();
          spawns_.reset();
      }) {
}

bool StackReader::start() {
    if (helper_.fd() >= 0) {
        return true;
    }
    Result<os::SocketPair> sampler = os::make_socket_pair(SOCK_SEQPACKET);
    Result<os::SocketPair> spawns = os::make_socket_pair(SOCK_SEQPACKET);
    if (!sampler || !spawns) {
        return false;
    }
    const auto serve = [](const os::Fd& agent) {
        stacks::serve_stacks(agent.get(), Children::kFirstKept, Children::kFirstKept + 1);
    };
    if (!helper_.start(os::kStackReaderName, serve, {sampler->theirs.get(), spawns->theirs.get()})) {
        return false;
    }
    sampler_ = std::make_shared<const os::Fd>(std::move(sampler->ours));
    spawns_ = std::move(spawns->ours);
    // Limit how long a new child waits for the tracer's answer, because the agent is blocked until the child execs.
    const timeval kSpawnLimit{1, 0};
    ::setsockopt(spawns_.get(), SOL_SOCKET, SO_RCVTIMEO, &kSpawnLimit, sizeof kSpawnLimit);
    return true;
}

// Sets the deadline after which the helper is killed. An idle helper is killed too, unless it traces workers, because
// the debug information that libdw has loaded may take gigabytes.
void StackReader::limit() {
    constexpr auto kLimit = std::chrono::seconds(30);
    if (helper_.fd() < 0 || helper_.is_busy()) {
        return;  // Do not extend the deadline of a request that is still open.
    }
    helper_.set_deadline(kLimit, [this] {
        if (helper_.is_busy() || !follows_workers_) {
            helper_.end();
        }
    });
}

StackReader::Pending StackReader::ask(const stacks::StackRequest& request, Done done) {
    auto pending = std::make_shared<Done>(std::move(done));
    const auto answered = [this, caller = std::weak_ptr(pending)](std::string_view packet) {
        stacks::StackAnswer answer = packet.empty() ? stacks::StackAnswer() : stacks::decode_stack_answer(packet);
        if (!answer.error.empty() && !std::exchange(has_warned_, true)) {
            warn_(answer.error);
        }
        limit();
        if (const Pending waiting = caller.lock()) {
            (*waiting)(std::move(answer));
        }
    };
    if (!start()) {
        return nullptr;
    }
    limit();
    return helper_.ask({reinterpret_cast<const char*>(&request), sizeof request}, answered) ? pending : nullptr;
}

std::shared_ptr<const os::Fd> StackReader::sampler_socket() {
    if (start()) {
        limit();
    }
    return sampler_;
}

int StackReader::spawn_socket() {
    follows_workers_ = true;
    return sampler_socket() ? spawns_.get() : -1;
}

}  // namespace ddl::run
