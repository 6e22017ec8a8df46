#include "run/workers/recorder_dump.hpp"

#include <sys/socket.h>
#include <sys/un.h>

#include <cstddef>
#include <utility>

#include "base/text.hpp"

namespace ddl::run {
namespace {

// How long to wait for the one byte with which the recorder thread greets. The thread cannot send it while a hung
// thread holds Python's GIL.
constexpr auto kGreetingLimit = std::chrono::seconds(2);
constexpr auto kDumpLimit = std::chrono::seconds(15);  // PyTorch's default for TORCH_FR_WAIT_TIMEOUT_DUMP_MILSEC
constexpr std::size_t kMaxAnswerBytes = 4096;

}  // namespace

std::unique_ptr<RecorderDump> RecorderDump::ask(net::Loop& loop, pid_t pid, std::function<void()> done) {
    const std::string name = "ddlaunch-recorder-" + std::to_string(pid);
    sockaddr_un address{AF_UNIX, {}};
    name.copy(&address.sun_path[1], name.size());
    const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + name.size());
    os::Fd socket(::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    ucred peer{};
    socklen_t peer_size = sizeof peer;
    if (::connect(socket.get(), reinterpret_cast<const sockaddr*>(&address), size) != 0 ||
        ::getsockopt(socket.get(), SOL_SOCKET, SO_PEERCRED, &peer, &peer_size) != 0 || peer.pid != pid) {
        return nullptr;
    }
    return std::make_unique<RecorderDump>(loop, std::move(socket), std::move(done));
}

RecorderDump::RecorderDump(net::Loop& loop, os::Fd socket, std::function<void()> done)
    : done_(std::move(done)),
      limit_(loop),
      stream_(
          loop, std::move(socket),
          [this](std::string_view bytes) {
              if (answer_.empty()) {
                  limit_.start(kDumpLimit, [this] { finish(); });
              }
              answer_ += bytes.substr(0, kMaxAnswerBytes - answer_.size());
          },
          [this] { finish(); }) {
    limit_.start(kGreetingLimit, [this] { finish(); });
}

std::string RecorderDump::path() const {
    return answer_.empty() ? "" : printable(answer_.substr(1));
}

void RecorderDump::finish() {
    limit_.cancel();
    if (const std::function<void()> done = std::exchange(done_, nullptr)) {
        done();
    }
}

}  // namespace ddl::run
