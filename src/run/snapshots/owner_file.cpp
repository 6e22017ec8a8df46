#include "run/snapshots/owner_file.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <filesystem>
#include <utility>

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

// False: the file is gone.
bool touch_owner_file(const std::string& path) {
    return ::utimensat(AT_FDCWD, path.c_str(), nullptr, 0) == 0 || errno != ENOENT;
}

// A message from the agent announces the job's end. The agent closes the socket when it has ended.
void keep_touching(const std::string& path, const std::string& record, const os::Fd& socket) {
    for (;;) {
        pollfd agent{socket.get(), POLLIN, 0};
        if (char message = 0; ::poll(&agent, 1, wire::kOwnerHeartbeat.count()) > 0) {
            if (::read(socket.get(), &message, 1) <= 0) {
                break;
            }
            static_cast<void>(os::write_all(Children::kFirstKept, wire::kOwnerIsEnding));
            ::fdatasync(Children::kFirstKept);
        }
        if (touch_owner_file(path)) {
            continue;
        }
        const bool has_record = ::access(record.c_str(), F_OK) == 0;
        if (!has_record) {  // a trainer may just be moving the directory
            ::poll(&agent, 1, wire::kOwnerHeartbeat.count());
        }
        if (!touch_owner_file(path)) {
            if (has_record) {
                static_cast<void>(os::send_whole(socket.get(), "!"));
            }
            return;
        }
    }
    ::close(Children::kFirstKept);  // NFS would otherwise keep the open file under another name
    ::unlink(path.c_str());
    remove_unused_link(std::filesystem::path(path).parent_path());
}

}  // namespace

// Without a helper the file is not touched, and another job may take the training over.
OwnerFile::OwnerFile(Children& children, const std::string& path, const std::string& record, const os::Fd& lock,
                     std::function<void()> on_taken_over) {
    const auto on_exit = [this, on_taken_over = std::move(on_taken_over)](os::ExitStatus /*status*/) {
        char message = 0;
        os::Fd unused;
        if (os::receive(helper_.socket.get(), &message, 1, unused) > 0) {
            on_taken_over();
        }
    };
    const auto body = [&path, &record](const os::Fd& socket) {
        keep_touching(path, record, socket);
    };
    if (Result<Helper> helper = children.fork("ddl-owner", body, on_exit, {lock.get()})) {
        helper_ = std::move(*helper);
    }
}

void OwnerFile::announce_end() const {
    static_cast<void>(os::send_whole(helper_.socket.get(), "e"));
}

OwnerFile::~OwnerFile() {
    helper_.socket.reset();
    if (helper_.process) {
        static_cast<void>(helper_.process->wait(std::chrono::seconds(1)));
    }
}

}  // namespace ddl::run
