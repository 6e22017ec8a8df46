#include "os/write_notifier.hpp"

#include <fcntl.h>
#include <sys/inotify.h>
#include <sys/ioctl.h>

#include <string>

namespace ddl::os {
namespace {

std::string path_of_descriptor(const Fd& fd) {
    return "/proc/self/fd/" + std::to_string(fd.get());
}

}  // namespace

Fd reopen(const Fd& fd, int flags) {
    return Fd(::open(path_of_descriptor(fd).c_str(), flags | O_CLOEXEC));
}

WriteNotifier::WriteNotifier() : inotify_(::inotify_init1(IN_NONBLOCK | IN_CLOEXEC)) {
}

int WriteNotifier::watch(const Fd& file) const {
    return ::inotify_add_watch(fd(), path_of_descriptor(file).c_str(), IN_MODIFY);
}

void WriteNotifier::forget(int id) const {
    ::inotify_rm_watch(fd(), id);
}

std::vector<int> WriteNotifier::take_writes() const {
    int queued = 0;
    ::ioctl(fd(), FIONREAD, &queued);
    std::vector<char> events(static_cast<std::size_t>(queued));
    const ssize_t size = ::read(fd(), events.data(), events.size());
    std::vector<int> ids;
    // All events have the same size, because only the events of a watched directory carry a name.
    for (ssize_t at = 0; at < size; at += sizeof(inotify_event)) {
        ids.push_back(reinterpret_cast<const inotify_event*>(events.data() + at)->wd);
    }
    return ids;
}

}  // namespace ddl::os
