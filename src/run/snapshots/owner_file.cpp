#include "run/snapshots/owner_file.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <utility>

#include "os/durable_file.hpp"
#include "os/unix_socket.hpp"
#include "os/write_all.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::run {
namespace {

// A trainer leaves the link .out.snapshots when its snapshots move to out/_snapshots. Nodes may write through that link
// until all trainings there have finished and their owners have gone.
void remove_unused_link(const std::filesystem::path& directory) {
    std::error_code error;
    const std::filesystem::path target = std::filesystem::read_symlink(directory, error);
    if (target.filename() != "_snapshots" ||
        directory.filename() != "." + target.parent_path().native() + ".snapshots") {
        return;
    }
    std::filesystem::directory_iterator file(directory, error);
    while (file != decltype(file)() && file->path().extension() == wire::kFinishedSuffix) {
        file.increment(error);
    }
    if (file == decltype(file)() && !error) {
        ::unlink(directory.c_str());
    }
}

// Returns 0 or errno. Mountpoint for S3 can only replace a file. The new text names no kernel, because the lock may not
// cover the new file.
int touch_owner_file(const std::string& path, bool is_ending) {
    if (::utimensat(AT_FDCWD, path.c_str(), nullptr, 0) == 0) {
        return 0;
    }
    if (errno != EPERM && errno != ENOSYS && errno != EOPNOTSUPP) {
        return errno;
    }
    return os::write_and_close(path, O_TRUNC, is_ending ? wire::kOwnerIsEnding : "alive\n");
}

// A message from the agent announces the job's end. The agent closes the socket when it has ended. It gets an errno as
// one byte, where ENOENT means that another job has taken over.
void keep_touching(const std::string& path, const std::string& record, const os::Fd& socket) {
    constexpr int kFailuresUntilWarning = 4;
    bool is_ending = false;
    for (int failures = 0;;) {
        pollfd agent{socket.get(), POLLIN, 0};
        if (char message = 0; ::poll(&agent, 1, wire::kOwnerHeartbeat.count()) > 0) {
            if (::read(socket.get(), &message, 1) <= 0) {
                break;
            }
            is_ending = true;
            // If this fails, the next job says that the training is running, and does not wait for it.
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
        if (!has_record) {  // a trainer may just be moving the directory
            ::poll(&agent, 1, wire::kOwnerHeartbeat.count());
        }
        if (touch_owner_file(path, is_ending) == ENOENT) {
            if (has_record) {
                static_cast<void>(os::send_whole(socket.get(), report));
            }
            return;
        }
    }
    ::close(Children::kFirstKept);  // NFS would otherwise keep the open file under another name
    ::unlink(path.c_str());         // a file that stays is taken for a dead owner's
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

OwnerFile::~OwnerFile() {
    watch_.reset();
    helper_.socket.reset();
    if (helper_.process) {
        static_cast<void>(helper_.process->wait(std::chrono::seconds(1)));
    }
}

}  // namespace ddl::run
