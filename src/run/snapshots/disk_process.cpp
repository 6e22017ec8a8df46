#include "run/snapshots/disk_process.hpp"

#include <poll.h>

#include <random>
#include <vector>

#include "os/clock.hpp"
#include "os/unix_socket.hpp"
#include "wire/words.hpp"

namespace ddl::run {
namespace {

// The first byte of each message from the helper. A progress message continues with the number of bytes written, and
// the other messages with a text.
constexpr char kProgressMessage = 'p';
constexpr char kDiskWarningMessage = 'w';
constexpr char kResultMessage = '=';
constexpr auto kProgressEvery = std::chrono::milliseconds(100);

void run_in_helper(DiskJob job, const os::Fd& socket) {
    for (int place = Children::kFirstKept; DiskJob::Part & part : job.parts) {
        part.fd = place++;
    }
    if (pollfd closed{socket.get(), POLLIN, 0}; job.kind == DiskJob::Kind::kFree) {
        ::poll(&closed, 1, -1);
    }
    Instant next_progress;
    const auto on_progress = [&socket, &next_progress](std::uint64_t bytes_done) {
        // Send progress only while the socket is writable, so that its buffer still has room for the final result.
        if (pollfd room{socket.get(), POLLOUT, 0}; os::now() >= next_progress && ::poll(&room, 1, 0) > 0) {
            next_progress = os::now() + kProgressEvery;
            static_cast<void>(os::send_whole(socket.get(), kProgressMessage + wire::encode_words({bytes_done})));
        }
    };
    const Result<void> done = run_disk_job(job, on_progress, [&socket](const std::string& line) {
        static_cast<void>(os::send_whole(socket.get(), kDiskWarningMessage + line));
    });
    static_cast<void>(os::send_whole(socket.get(), kResultMessage + (done ? "" : done.error().message)));
}

}  // namespace

DiskProcess::DiskProcess(Children& children, Callbacks callbacks)
    : callbacks_(std::move(callbacks)),
      helper_(
          children, [this](std::string_view message) { on_message(message); },
          [this] { callbacks_.on_ended("the process that writes was killed"); }),
      agent_(std::uint64_t{std::random_device()()} + 1) {
}

Result<void> DiskProcess::start(DiskJob job) {
    job.agent = agent_;
    std::vector<int> descriptors;
    for (const DiskJob::Part& part : job.parts) {
        descriptors.push_back(part.fd);
    }
    return helper_.start(
        "ddl-snapshots", [&job](const os::Fd& socket) { run_in_helper(job, socket); }, descriptors);
}

void DiskProcess::tell_parts_are_closed() const {
    helper_.tell("closed");
}

void DiskProcess::kill() const {
    helper_.kill();
}

void DiskProcess::read() {
    while (helper_.read()) {
    }
}

void DiskProcess::on_message(std::string_view message) {
    if (message.front() == kResultMessage) {
        helper_.stop();
        callbacks_.on_ended(std::string(message.substr(1)));
    } else if (message.front() == kDiskWarningMessage) {
        callbacks_.on_warning(std::string(message.substr(1)));
    } else {
        callbacks_.on_progress(wire::word_at(message.substr(1), 0));
    }
}

}  // namespace ddl::run
