#include "run/children/helper_process.hpp"

#include <sys/prctl.h>
#include <sys/socket.h>

#include <cerrno>
#include <csignal>
#include <utility>

#include "os/unix_socket.hpp"

namespace ddl::run {

HelperProcess::HelperProcess(Children& children, Receive on_message, std::function<void()> on_end)
    : children_(children), on_message_(std::move(on_message)), on_end_(std::move(on_end)), deadline_(children.loop()) {
}

Result<void> HelperProcess::start(const char* name, const std::function<void(const os::Fd&)>& body,
                                  const std::vector<int>& kept) {
    const auto serve = [&body](const os::Fd& socket) {
        // Die with the agent. A helper that is stuck in a blocking call would not notice that its socket was closed.
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        body(socket);
    };
    Result<Helper> helper = children_.fork(name, serve, nullptr, kept);
    if (!helper) {
        return fail("cannot start a process: " + helper.error().message);
    }
    helper_ = std::move(*helper);
    watch_ = children_.loop().watch_readable(fd(), [this] { read(); });
    return {};
}

void HelperProcess::stop() {
    set_deadline({}, nullptr);
    requests_.clear();
    watch_.reset();
    helper_ = {};
}

void HelperProcess::end() {
    const std::deque<Receive> unanswered = std::exchange(requests_, {});
    stop();
    if (on_end_) {
        on_end_();
    }
    for (const Receive& answered : unanswered) {
        answered({});
    }
}

void HelperProcess::kill() const {
    if (helper_.process) {
        helper_.process->kill(SIGKILL);
    }
}

void HelperProcess::tell(std::string_view message) const {
    if (helper_.socket) {
        static_cast<void>(os::send_whole(fd(), message));
    }
}

bool HelperProcess::ask(std::string_view request, Receive answered) {
    if (!helper_.socket || !os::send_whole(fd(), request)) {
        return false;
    }
    requests_.push_back(std::move(answered));
    return true;
}

void HelperProcess::set_deadline(Duration limit, std::function<void()> expired) {
    limit_ = limit;
    expired_ = std::move(expired);
    deadline_.cancel();
    if (expired_) {
        deadline_.start(limit, [this] { std::exchange(expired_, nullptr)(); });
    }
}

bool HelperProcess::read() {
    const auto packet = std::make_unique_for_overwrite<char[]>(kMaxPacketBytes);
    const ssize_t size = ::recv(fd(), packet.get(), kMaxPacketBytes, MSG_DONTWAIT);
    if (size < 0) {
        // ECONNRESET means that the helper exited with a message unread. Its own last packets can still be read.
        return errno == ECONNRESET;
    }
    if (size == 0) {
        end();
        return false;
    }
    const Receive receive = is_busy() ? requests_.front() : on_message_;
    if (is_busy()) {
        requests_.pop_front();
        set_deadline(limit_, is_busy() ? expired_ : nullptr);
    }
    if (receive) {
        receive({packet.get(), static_cast<std::size_t>(size)});
    }
    return true;
}

}  // namespace ddl::run
