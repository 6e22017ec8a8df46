#include "run/workers/stack_reader.hpp"

#include <sys/socket.h>

#include <cerrno>
#include <utility>

#include "os/fd_pair.hpp"
#include "stacks/stack_service.hpp"

namespace ddl::run {

StackReader::StackReader(Children& children, std::function<void(const std::string&)> warn)
    : children_(children), warn_(std::move(warn)), timer_(children.loop()) {
}

bool StackReader::start() {
    if (helper_.process) {
        return true;
    }
    Result<os::SocketPair> sampler = os::make_socket_pair(SOCK_SEQPACKET);
    Result<os::SocketPair> spawns = os::make_socket_pair(SOCK_SEQPACKET);
    if (!sampler || !spawns) {
        return false;
    }
    const auto serve = [](os::Fd agent) {
        stacks::serve_stacks(agent.get(), Children::kFirstKept, Children::kFirstKept + 1);
    };
    Result<Helper> helper =
        children_.fork(os::kStackReaderName, serve, nullptr, {sampler->theirs.get(), spawns->theirs.get()});
    if (!helper) {
        return false;
    }
    helper_ = std::move(*helper);
    watch_ = children_.loop().watch_readable(helper_.socket.get(), [this] { on_readable(); });
    sampler_ = std::make_shared<const os::Fd>(std::move(sampler->ours));
    spawns_ = std::move(spawns->ours);
    const timeval kSpawnLimit{1, 0};  // the agent waits with its child
    ::setsockopt(spawns_.get(), SOL_SOCKET, SO_RCVTIMEO, &kSpawnLimit, sizeof kSpawnLimit);
    return true;
}

// What libdw has read may take gigabytes, so an idle reader ends as well.
void StackReader::limit() {
    constexpr auto kLimit = std::chrono::seconds(30);
    if (follows_workers_ && pending_.empty()) {
        timer_.cancel();
    } else {
        timer_.start(kLimit, [this] { end(); });
    }
}

StackReader::Pending StackReader::ask(const stacks::StackRequest& request, Done done) {
    if (!start() || ::send(helper_.socket.get(), &request, sizeof request, MSG_NOSIGNAL | MSG_DONTWAIT) < 0) {
        return nullptr;
    }
    auto pending = std::make_shared<Done>(std::move(done));
    pending_.push_back(pending);
    if (pending_.size() == 1) {
        limit();
    }
    return pending;
}

std::shared_ptr<const os::Fd> StackReader::sampler_socket() {
    if (start() && pending_.empty()) {
        limit();
    }
    return sampler_;
}

int StackReader::spawn_socket() {
    follows_workers_ = true;
    return sampler_socket() ? spawns_.get() : -1;
}

void StackReader::on_readable() {
    std::string bytes(stacks::kMaxAnswerBytes, '\0');
    const ssize_t size = ::recv(helper_.socket.get(), bytes.data(), bytes.size(), MSG_DONTWAIT);
    if (size < 0 && errno == EAGAIN) {
        return;
    }
    if (size <= 0 || pending_.empty()) {
        end();
        return;
    }
    stacks::StackAnswer answer = stacks::decode_stack_answer({bytes.data(), static_cast<std::size_t>(size)});
    if (!answer.error.empty() && !std::exchange(has_warned_, true)) {
        warn_(answer.error);
    }
    const Pending done = pending_.front().lock();
    pending_.pop_front();
    limit();
    if (done) {
        (*done)(std::move(answer));
    }
}

void StackReader::end() {
    timer_.cancel();
    watch_.reset();
    helper_ = {};
    sampler_.reset();
    spawns_.reset();
    for (const std::weak_ptr<Done>& one : std::exchange(pending_, {})) {
        if (const Pending done = one.lock()) {
            (*done)({});
        }
    }
}

}  // namespace ddl::run
