#include "run/output/file_stream.hpp"

#include <sys/ioctl.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "os/clock.hpp"
#include "os/wall_clock.hpp"

namespace ddl::run {

FileStream::FileStream(net::Loop& loop, os::Fd pipe, MarkStyle style, bool patient, Events events)
    : loop_(loop),
      pipe_(std::move(pipe)),
      queue_(style),
      patient_(patient),
      events_(std::move(events)),
      broken_(!pipe_) {
}

void FileStream::write(std::string_view bytes) {
    if (!pipe_) {
        return;  // there is nobody to write it
    }
    if (queue_.idle()) {  // the common case: nothing is copied
        const std::size_t count = write_now(bytes);
        queue_.note_written(bytes.substr(0, count));
        bytes.remove_prefix(count);
    }
    if (!bytes.empty()) {
        queue_.add(bytes);
        flush();
    }
}

void FileStream::close() {
    closing_ = true;
    flush();
}

bool FileStream::look_for_standstill(Instant now) {
    if (patient_ || queue_.in_gap() || !standstill_.hangs(now)) {
        return false;
    }
    queue_.begin_gap(os::wall_now(), "writing was blocked for too long");
    return true;
}

void FileStream::flush() {
    const bool was_full = full();
    for (std::size_t count = 1; count > 0;) {
        if (queue_.waiting().empty()) {
            settle();
        }
        count = write_now(queue_.waiting());
        queue_.take(count);
    }
    watch_while_waiting();
    if (was_full && !full()) {
        events_.has_room();
    }
}

// All that was kept has been taken: what was left out can be told.
void FileStream::settle() {
    if (queue_.in_gap()) {
        queue_.end_gap();
        events_.moves();
    }
    if (closing_) {
        queue_.finish();
    }
}

// How much the pipe took: none if it is full, or if nobody reads it any more.
std::size_t FileStream::write_now(std::string_view bytes) {
    std::size_t done = 0;
    while (!broken_ && done < bytes.size()) {
        const ssize_t count = ::write(pipe_.get(), bytes.data() + done, bytes.size() - done);
        if (count > 0) {
            done += static_cast<std::size_t>(count);
        } else if (errno != EINTR) {
            broken_ = errno != EAGAIN;
            break;
        }
    }
    const Instant now = os::now();
    if (done > 0) {
        standstill_.has_taken(now, done < bytes.size());
    } else if (!bytes.empty()) {
        standstill_.something_waits(now);
    }
    return done;
}

void FileStream::watch_while_waiting() {
    if (queue_.waiting().empty()) {
        watch_.reset();
        if (closing_) {
            pipe_.reset();
        }
    } else if (broken_) {
        watch_.reset();
    } else if (!watch_) {
        watch_ = loop_.watch_writable(pipe_.get(), [this] { flush(); });
        events_.waits();
    }
}

void FileStream::go_on_with(os::Fd pipe) {
    int lost = 0;
    ::ioctl(pipe_.get(), FIONREAD, &lost);
    watch_.reset();
    pipe_ = std::move(pipe);
    broken_ = !pipe_;
    queue_.lose(static_cast<std::uint64_t>(lost), os::wall_now(), "the process that writes this file was killed");
    flush();
}

}  // namespace ddl::run
