#include "run/workers/scratch_keeper.hpp"

#include <sys/inotify.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <filesystem>
#include <utility>

#include "os/leftovers.hpp"

namespace ddl::run {
namespace {

// Watches are added only after this delay. Closing an inotify descriptor that has watches takes milliseconds, which is
// longer than a very short job runs.
constexpr auto kBeforeWatching = std::chrono::milliseconds(50);

// How long to wait after a removal before restoring directories. A command that removes a whole tree, such as `rm -r
// $TMPDIR`, would fail if a directory reappeared while it runs.
constexpr auto kRemovalTime = std::chrono::milliseconds(250);

// Whether `path` is directly in /dev/shm or /tmp. Those folders get emptied but are never removed themselves, so a path
// in them can be restored without delay.
bool is_in_system_folder(const std::string& path) {
    const std::filesystem::path parent = std::filesystem::path(path).parent_path();
    return parent == "/dev/shm" || parent == "/tmp";
}

}  // namespace

// The inotify descriptor is opened early, so that it gets a low number. Linux closes a dead process's descriptors from
// the highest down, so its slow close does not delay closing the sockets that tell other nodes of the agent's death.
ScratchKeeper::ScratchKeeper(net::Loop& loop, WorkerChannel& channel, Directories directories,
                             std::function<void(const std::string&)> warn)
    : loop_(loop),
      channel_(channel),
      directories_(std::move(directories)),
      warn_(std::move(warn)),
      later_(loop),
      inotify_(::inotify_init1(IN_NONBLOCK | IN_CLOEXEC)) {
}

void ScratchKeeper::on_worker_started() {
    later_.start(kBeforeWatching, [this] {
        if (inotify_ && !changes_) {
            changes_ = loop_.watch_readable(inotify_.get(), [this] { on_change(); });
        }
        restore(Scope::kAll);
    });
}

void ScratchKeeper::on_change() {
    std::array<char, 4096> events;
    if (::read(inotify_.get(), events.data(), events.size()) > 0) {
        restore(Scope::kSystemFolders);
        later_.start(kRemovalTime, [this] { restore(Scope::kAll); });
    }
}

// Recreates what is missing. Each path is watched twice: before the check, to catch a removal right after the check,
// and again afterwards, to cover a newly created file or directory.
void ScratchKeeper::restore(Scope scope) {
    watch(channel_.path());
    restore_socket();
    for (const std::string& directory : directories_()) {
        if (scope == Scope::kAll || is_in_system_folder(directory)) {
            watch(directory);
            const Result<bool> restored = os::restore_directory(directory);
            watch(directory);
            report(directory, restored);
        }
    }
}

void ScratchKeeper::restore_socket() {
    const Result<bool> restored = channel_.restore_path();
    watch(channel_.path());
    report(channel_.path(), restored);
}

// Adds an inotify watch for the removal of `path`. The kernel sends no IN_DELETE_SELF for a file that is still in use.
// So the bound socket is also watched for a change of its link count (IN_ATTRIB), and a directory, which may have an
// open file, for the removal of its files (IN_DELETE).
void ScratchKeeper::watch(const std::string& path) {
    const std::uint32_t while_in_use = path == channel_.path() ? IN_ATTRIB : IN_DELETE;
    if (changes_ && !path.empty()) {
        ::inotify_add_watch(inotify_.get(), path.c_str(),
                            IN_DELETE_SELF | IN_MOVE_SELF | IN_DONT_FOLLOW | while_in_use);
    }
}

void ScratchKeeper::report(const std::string& path, const Result<bool>& restored) {
    if (!restored && !std::exchange(told_of_failure_, true)) {
        warn_("a temporary file of this job was deleted and cannot be recreated: " + restored.error().message);
    } else if (restored && *restored && !std::exchange(told_of_removal_, true)) {
        warn_(path + " was deleted while the job was running, and has been recreated" +
              (path.starts_with("/dev/shm/") ? "; systemd-logind does this at logout unless RemoveIPC=no" : ""));
    }
}

}  // namespace ddl::run
