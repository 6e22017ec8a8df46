#include "run/workers/input_replay.hpp"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <utility>

namespace ddl::run {
namespace {

constexpr std::size_t kKeptInputBytes = std::size_t{1} << 20U;

std::size_t unread_bytes(int pipe) {
    int count = 0;
    return ::ioctl(pipe, FIONREAD, &count) == 0 ? static_cast<std::size_t>(count) : 0;
}

}  // namespace

InputReplay::InputReplay(net::Loop& loop) : loop_(loop), start_of_file_(::lseek(STDIN_FILENO, 0, SEEK_CUR)) {
}

InputReplay::~InputReplay() {
    take_what_was_read();
}

Result<int> InputReplay::begin_round(bool keeps_workers) {
    struct stat input {};
    ::fstat(STDIN_FILENO, &input);
    if (S_ISREG(input.st_mode) && (!keeps_workers || unread_bytes(STDIN_FILENO) == 0)) {
        ::lseek(STDIN_FILENO, start_of_file_, SEEK_SET);
    }
    if (!S_ISFIFO(input.st_mode)) {
        return STDIN_FILENO;
    }
    if (keeps_workers && pipe_.writer) {
        return pipe_.reader.get();
    }
    watch_.reset();
    take_what_was_read();
    if (kept_.size() > kKeptInputBytes) {
        return fail(
            "the workers have read more than 1 MiB from a pipe on standard input, which a restart cannot repeat; "
            "let them read a file");
    }
    Result<os::Pipe> pipe = os::make_pipe();
    if (!pipe) {
        return unexpected(pipe.error());
    }
    pipe_ = std::move(*pipe);
    position_ = 0;
    // A pipe of one page has room only when it is empty, which tells the agent that the workers have read that page.
    ::fcntl(pipe_.writer.get(), F_SETPIPE_SZ, PIPE_BUF);
    ::fcntl(pipe_.writer.get(), F_SETFL, O_NONBLOCK);
    feed();
    return pipe_.reader.get();
}

void InputReplay::feed() {
    if (lent_ > 0 && unread_bytes(pipe_.reader.get()) > 0) {
        return;
    }
    take_what_was_read();
    const ssize_t count = pass_on_more();
    if (count == 0 || (count < 0 && errno != EAGAIN)) {
        watch_.reset();
        pipe_.writer.reset();
    } else if (const bool lacks_input = count < 0;
               std::exchange(awaits_input_, lacks_input) != lacks_input || !watch_) {
        watch_ = lacks_input ? loop_.watch_shared_readable(STDIN_FILENO, [this] { feed(); })
                             : loop_.watch_writable(pipe_.writer.get(), [this] { feed(); });
    }
}

// Returns the number of bytes that the workers' pipe has got, 0 at the end of the input, or -1 with errno.
ssize_t InputReplay::pass_on_more() {
    const int workers = pipe_.writer.get();
    if (kept_.size() > kKeptInputBytes) {  // No restart can follow, so only speed matters.
        ::fcntl(workers, F_SETPIPE_SZ, kKeptInputBytes);
        return ::splice(STDIN_FILENO, nullptr, workers, nullptr, kKeptInputBytes, SPLICE_F_NONBLOCK);
    }
    const bool replays = position_ < kept_.size();
    const ssize_t count =
        replays ? ::write(workers, &kept_[position_], std::min<std::size_t>(kept_.size() - position_, PIPE_BUF))
                : ::tee(STDIN_FILENO, workers, kKeptInputBytes, SPLICE_F_NONBLOCK);
    (replays ? position_ : lent_) += static_cast<std::size_t>(std::max<ssize_t>(count, 0));
    return count;
}

// Another process may share the agent's pipe, and have taken the bytes meanwhile. The read must not wait for them.
void InputReplay::take_what_was_read() {
    const std::size_t lent = std::exchange(lent_, 0);
    const std::size_t wanted = lent == 0 ? 0 : lent - unread_bytes(pipe_.reader.get());
    std::string bytes(std::min(wanted, unread_bytes(STDIN_FILENO)), '\0');
    const ssize_t count = bytes.empty() ? 0 : ::read(STDIN_FILENO, bytes.data(), bytes.size());
    if (count > 0) {
        kept_.append(bytes, 0, static_cast<std::size_t>(count));
        position_ = kept_.size();
    }
}

}  // namespace ddl::run
