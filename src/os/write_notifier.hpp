// Uses inotify to tell which of the watched files, pipes or terminals were written to, and in which order.
//
// run::Channels owns the notifier. Consecutive writes to the same file are reported as one, and without their sizes. No
// call blocks.
#pragma once

#include <vector>

#include "os/fd.hpp"

namespace ddl::os {

// Opens the same file or pipe again through /proc. inotify may not report writes through the original descriptors of a
// memfd or a pipe.
[[nodiscard]] Fd reopen(const Fd& fd, int flags);

class WriteNotifier {
public:
    static constexpr int kAny = -1;  // take_writes() returns this id if the queue overflowed and writes were lost

    WriteNotifier();

    // Returns a descriptor that is readable after a write, or -1 if the user has run out of inotify instances.
    [[nodiscard]] int fd() const {
        return inotify_.get();
    }
    // Starts to watch `file`. Returns the id under which its writes are reported, or a negative number on failure.
    [[nodiscard]] int watch(const Fd& file) const;
    void forget(int id) const;

    [[nodiscard]] std::vector<int> take_writes() const;

private:
    Fd inotify_;
};

}  // namespace ddl::os
