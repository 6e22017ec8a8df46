#include "run/snapshots/owner_file.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <utility>

#include "os/durable_file.hpp"
#include "os/snapshot_directory.hpp"
#include "os/unix_socket.hpp"
#include "os/write_all.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::run {
namespace {

constexpr char kIsAborted = 'a';

// A worker that was killed has not failed by itself, and nor has a wrapper script that passes that on. The launcher
// tells a worker to end only after that worker has reported an error of its own.
bool is_aborted(const wire::JobOver& over) {
    if (over.signal != 0 || over.deaths.empty()) {
        return over.signal == SIGINT;
    }
    constexpr int kSignalBase = 128;
    const wire::Death& first = over.deaths.front();
    const int signal = first.kind == wire::DeathKind::kSignalled ? first.status : first.status - kSignalBase;
    const bool has_ended = first.kind == wire::DeathKind::kExited || first.kind == wire::DeathKind::kSignalled;
    const bool is_from_outside = signal == SIGKILL || signal == SIGTERM || signal == SIGHUP || signal == SIGXCPU;
    return first.kind == wire::DeathKind::kOutOfMemory || (has_ended && (first.told_to_end || !is_from_outside));
}

// Removes `directory` if it is a symlink that is no longer needed. A trainer leaves the link .out.snapshots when it
// moves its snapshots to out/_snapshots. Nodes may write through that link until all trainings there have finished and
// their owner files are gone.
void remove_unused_link(const std::filesystem::path& directory) {
    std::error_code error;
    const std::filesystem::path target = std::filesystem::read_symlink(directory, error);
    if (target.filename() != "_snapshots" ||
        directory.filename() != "." + target.parent_path().native() + ".snapshots") {
        return;
    }
    std::filesystem::directory_iterator file(directory, error);
    while (file != decltype(file)() &&
           (file->path().extension() == wire::kFinishedSuffix || file->path().filename() == os::kIgnoreFile)) {
        file.increment(error);
    }
    if (file == decltype(file)() && !error) {
        ::unlink(directory.c_str());
    }
}

// Updates the owner file's modification time, and returns 0 or errno. Mountpoint for S3 cannot set times, so there the
// file is replaced. The new text leaves out the id of this machine's kernel, with which another job on this machine
// would rely on the file's lock, because the lock may not cover the new file.
int touch_owner_file(const std::string& path, bool is_ending) {
    if (::utimensat(AT_FDCWD, path.c_str(), nullptr, 0) == 0) {
        return 0;
    }
    if (errno != EPERM && errno != ENOSYS && errno != EOPNOTSUPP) {
        return errno;
    }
    return os::write_and_close(path, O_TRUNC, is_ending ? wire::kOwnerIsEnding : "alive\n");
}

// The helper's main loop, which touches the owner file until the agent closes the socket. Any message from the agent
// means that the job is stopping. Errors are sent to the agent as an errno in one byte, where ENOENT means that another
// job has taken over.
void keep_touching(const std::string& path, const std::string& record, const os::Fd& socket) {
    constexpr int kFailuresUntilWarning = 4;
    const std::string mark = std::filesystem::path(record).replace_extension(wire::kAbortedSuffix);
    ::unlink(mark.c_str());
    bool is_ending = false;
    for (int failures = 0;;) {
        pollfd agent{socket.get(), POLLIN, 0};
        if (char message = 0; ::poll(&agent, 1, wire::kOwnerHeartbeat.count()) > 0) {
            if (::read(socket.get(), &message, 1) <= 0) {
                break;
            }
            if (message == kIsAborted && ::access(record.c_str(), F_OK) == 0) {
                static_cast<void>(os::write_and_close(mark, O_CREAT, ""));
            }
            is_ending = true;
            // If this write fails, the next job reports that the training is still running, instead of waiting for it.
            static_cast<void>(os::write_all(Children::kFirstKept, wire::kOwnerIsEnding));
            ::fdatasync(Children::kFirstKept);
        }
        const int error = touch_owner_file(path, is_ending);
        const std::string report(1, static_cast<char>(error));
        if (error != ENOENT) {
            failures = error == 0 ? 0 : failures + 1;
            if (failures == kFailuresUntilWarning) {
                static_cast<void>(os::send_whole(socket.get(), report));
            }
            continue;
        }
        const bool has_record = ::access(record.c_str(), F_OK) == 0;
        // A trainer may be in the middle of moving the directory, so wait before trying again.
        if (!has_record) {
            ::poll(&agent, 1, wire::kOwnerHeartbeat.count());
        }
        if (touch_owner_file(path, is_ending) == ENOENT) {
            if (has_record) {
                static_cast<void>(os::send_whole(socket.get(), report));
            }
            return;
        }
    }
    // Close the file before removing it. NFS would otherwise keep the open file under another name.
    ::close(Children::kFirstKept);
    ::unlink(path.c_str());  // If the removal fails, the next job treats the file as that of a dead owner.
    remove_unused_link(std::filesystem::path(path).parent_path());
}

}  // namespace

OwnerFile::OwnerFile(Children& children, const std::string& path, const std::string& record, const os::Fd& lock,
                     Callbacks callbacks)
    : callbacks_(std::move(callbacks)) {
    const auto body = [&path, &record](const os::Fd& socket) {
        keep_touching(path, record, socket);
    };
    if (Result<Helper> helper = children.fork("ddl-owner", body, nullptr, {lock.get()})) {
        helper_ = std::move(*helper);
        watch_ = children.loop().watch_readable(helper_.socket.get(), [this] { read(); });
    } else {
        callbacks_.on_failure(helper.error().message);
    }
}

void OwnerFile::read() {
    unsigned char error = 0;
    const ssize_t count = ::read(helper_.socket.get(), &error, 1);
    if (count == 0) {
        watch_.reset();
    } else if (error == ENOENT) {
        callbacks_.on_taken_over();
    } else if (count > 0) {
        callbacks_.on_failure(std::strerror(error));
    }
}

void OwnerFile::announce_end() const {
    static_cast<void>(os::send_whole(helper_.socket.get(), "e"));
}

void OwnerFile::on_job_over(const wire::JobOver& over) const {
    if (is_aborted(over)) {
        static_cast<void>(os::send_whole(helper_.socket.get(), std::string(1, kIsAborted)));
    }
}

OwnerFile::~OwnerFile() {
    watch_.reset();
    helper_.socket.reset();
    if (helper_.process) {
        static_cast<void>(helper_.process->wait(std::chrono::seconds(1)));
    }
}

}  // namespace ddl::run
