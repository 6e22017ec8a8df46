// A Spool is a regular file in memory to which a child appends its output. This process reads the file as it grows, and
// frees what it has read.
//
// run::Channels uses a spool instead of a pipe if the shell has redirected the output to a file. The child's fsync,
// lseek and fstat then behave as on a file, and every byte is still known to come from that child. Unlike a pipe, a
// spool never makes its writers wait. Nothing here blocks or touches a disk.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "os/fd.hpp"
#include "os/write_notifier.hpp"

namespace ddl::os {

class Spool {
public:
    struct Piece {
        std::size_t size = 0;
        std::size_t up_to_stderr = 0;  // the bytes of the piece after this offset are known to come from stdout
    };

    // Creates a spool. Returns nullopt if the kernel or a sandbox lacks memfd or /proc.
    [[nodiscard]] static std::optional<Spool> open();

    [[nodiscard]] const Fd& file() const {
        return reader_;
    }
    // Tests whether `notifier` reports writes to this spool, by writing a byte and removing it again. Not every kernel
    // reports writes to a file that has no name.
    [[nodiscard]] bool is_watched_by(const WriteNotifier& notifier) const;
    // Returns a descriptor for the child's stderr or stdout. It is empty if this process has run out of descriptors.
    [[nodiscard]] Fd writer(bool is_stderr) const;

    // unread() returns the number of bytes that read() has yet to return. If the child has truncated the file, as `echo
    // >/dev/stderr` does, both functions start again at the beginning of the file.
    [[nodiscard]] std::size_t unread();
    [[nodiscard]] Piece read(std::span<char> buffer);
    void skip(std::size_t bytes);

    // Whether any process still has the file open for writing. Also returns false if the kernel cannot tell. This
    // closes the spool's own write descriptors, so writer() must not be called afterwards.
    [[nodiscard]] bool has_writers();

private:
    void rewind_if_truncated();
    void advance(std::size_t bytes);

    Fd reader_;
    Fd out_;  // out_ and err_ share their file offsets with the child's stdout and stderr
    Fd err_;
    std::int64_t position_ = 0;
    std::int64_t freed_ = 0;
    std::string last_read_;  // a copy of the last bytes before position_, used to detect a truncation
    bool was_truncated_ = false;
};

}  // namespace ddl::os
