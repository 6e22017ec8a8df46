#include "run/output/stdout_reader.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>

#include "os/clock.hpp"
#include "os/write_notifier.hpp"

namespace ddl::run {
namespace {

constexpr auto kWaitForSignal = std::chrono::seconds(1);
constexpr auto kLookAtReader = std::chrono::milliseconds(250);
constexpr int kHeldPipeBytes = 1024 * 1024;  // The default of fs.pipe-max-size.

}  // namespace

void StdoutReader::on_inherited() {
    if (struct stat info{}; !write_end_ && ::fstat(stdout_, &info) == 0 && S_ISFIFO(info.st_mode)) {
        write_end_ = os::reopen(os::Fd(::fcntl(stdout_, F_DUPFD_CLOEXEC, 0)), O_WRONLY | O_NONBLOCK);
        look();
    }
}

// The signal may be killing the reader right now, so the agent holds a read end of the pipe until the next look(). The
// pipe is enlarged so that it does not fill up meanwhile: look() briefly closes that read end, which would wake a
// blocked writer with EPIPE.
void StdoutReader::on_signal(bool is_stopping) {
    explained_until_ = is_stopping ? Instant::max() : os::now() + kWaitForSignal;
    hold_pipe();
    ::fcntl(read_end_.get(), F_SETPIPE_SZ, kHeldPipeBytes);
}

bool StdoutReader::try_to_hide_loss() {
    lost_at_ = lost_at_.value_or(os::now());
    return is_loss_explained() || os::now() < *lost_at_ + kWaitForSignal;
}

void StdoutReader::release() {
    watch_.reset();
    read_end_.reset();
}

void StdoutReader::hold_pipe() {
    if (write_end_ && !read_end_) {
        read_end_ = os::reopen(write_end_, O_RDONLY | O_NONBLOCK);
    }
    timer_.start(kLookAtReader, [this] { look(); });
}

void StdoutReader::look() {
    if (!lost_at_) {
        release();  // Close our own read end first, because it would count as a reader.
        if (pollfd pipe{stdout_, 0, 0}; ::poll(&pipe, 1, 0) <= 0) {
            watch_ = write_end_ ? loop_.watch_readable(write_end_.get(), [this] { look(); }) : nullptr;
            return;
        }
    }
    if (!try_to_hide_loss()) {
        release();
        return;
    }
    hold_pipe();
    watch_.reset();
    if (read_end_ && is_loss_explained()) {
        // The signal did not stop the job, so report that its output is being lost.
        if (explained_until_ != Instant::max()) {
            report_loss_();
        }
        watch_ = loop_.watch_readable(read_end_.get(), [this] {
            std::array<char, 16 * 1024> discarded{};
            static_cast<void>(!::read(read_end_.get(), discarded.data(), discarded.size()));
        });
    }
}

}  // namespace ddl::run
