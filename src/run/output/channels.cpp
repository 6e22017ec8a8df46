#include "run/output/channels.hpp"

#include <fcntl.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <map>

#include "core/deadline.hpp"
#include "os/clock.hpp"
#include "os/system_facts.hpp"
#include "os/terminal.hpp"
#include "run/output/turns.hpp"

namespace ddl::run {
namespace {

constexpr std::size_t kReadBytes = 64 * 1024;  // The default capacity of a pipe.
constexpr auto kStdoutHold = std::chrono::milliseconds(100);
// How long an unfinished line is held back on a terminal. It is short, because a line editor echoes keys on stdout.
constexpr auto kTerminalHold = std::chrono::milliseconds(10);
constexpr std::size_t kMemoryShareOfSpools = 4;  // Spools may use a quarter of the usable memory.
constexpr int kMaxPasses = 8;
constexpr int kNoChannel = -2;

bool is_held_up(const Channel& channel) {
    ConsoleOutput* const console = channel.console;
    return channel.awaits_signal || channel.stream.files_are_full() ||
           (console != nullptr && console->full() && !(channel.stream.has_file() && console->leaves_out()));
}

std::size_t unread_in(Channel& channel) {
    if (channel.spool) {
        return channel.spool->unread();
    }
    int bytes = 0;
    return channel.pipe && ::ioctl(channel.pipe.get(), FIONREAD, &bytes) == 0 ? static_cast<std::size_t>(bytes) : 0;
}

void close_pipe(Channel& channel) {
    channel.stream.finish();
    channel.is_paused = false;
    channel.watch.reset();
    channel.pipe.reset();
}

// Reads from the channel's pipe or pseudo-terminal into `room`, and closes it at EOF. A pseudo-terminal returns its
// data in small pieces, so it is read repeatedly.
os::Spool::Piece read_pipe(Channel& channel, std::span<char> room) {
    std::size_t size = 0;
    for (bool goes_on = static_cast<bool>(channel.pipe); goes_on;) {
        const ssize_t count = channel.is_terminal
                                  ? os::read_copied_terminal(channel.pipe.get(), channel.model, room.subspan(size))
                                  : ::read(channel.pipe.get(), room.data(), room.size());
        if (size == 0 && (count == 0 || (count < 0 && errno != EAGAIN && errno != EINTR))) {
            close_pipe(channel);
        }
        size += static_cast<std::size_t>(std::max<ssize_t>(count, 0));
        goes_on = channel.is_terminal && count > 0 && size < room.size();
    }
    return {size, size};
}

}  // namespace

Channels::Channels(net::Loop& loop, StdoutReader& reader, std::function<void(std::string)> warn)
    : loop_(loop),
      reader_(reader),
      warn_(std::move(warn)),
      soon_(loop),
      signal_wait_(loop),
      buffer_(std::make_unique_for_overwrite<char[]>(kReadBytes)) {
}

Channel& Channels::add(Channel channel) {
    return channels_.emplace_back(std::move(channel));
}

os::Fd Channels::open_pipe(Channel& channel) {
    std::array<int, 2> ends{-1, -1};
    if (::pipe2(ends.data(), O_CLOEXEC) == 0) {
        attach(channel, os::Fd(ends[0]));
    }
    return os::Fd(ends[1]);
}

os::Fd Channels::open_stand_in(Channel& channel, bool takes_turns) {
    if (channel.console->is_file() && open_spool(channel) && channel.spool) {
        return channel.spool->writer(true);
    }
    os::Fd theirs = ::isatty(channel.console->fd()) == 1 ? open_terminal(channel, channel.console->fd()) : os::Fd();
    if (!theirs) {
        theirs = open_pipe(channel);
        if (os::Fd reported = theirs && takes_turns ? os::reopen(theirs, O_WRONLY) : os::Fd()) {
            theirs = std::move(reported);
        }
    }
    channel.id = theirs && takes_turns ? notifier().watch(theirs) : -1;
    return theirs;
}

os::Fd Channels::share(Channel& channel, const os::Fd& its_stderr) {
    channel.has_stdout = true;
    channel.stream.hold_at_most(channel.is_terminal ? kTerminalHold : kStdoutHold);
    return channel.spool ? channel.spool->writer(false) : os::Fd(::fcntl(its_stderr.get(), F_DUPFD_CLOEXEC, 0));
}

void Channels::remove(Channel& channel, Relaying relaying) {
    if (relaying != Relaying::kOff) {
        const bool is_shown = channel.console != nullptr && relaying == Relaying::kToLogsAndConsole;
        const int console = is_shown ? channel.console->inherited_fd() : -1;
        start_relay({channel.pipe.get(), channel.spool ? &*channel.spool : nullptr, channel.log, console});
    }
    if (channel.id >= 0) {
        notifier().forget(channel.id);
    }
    channels_.remove_if([&channel](const Channel& one) { return &one == &channel; });
}

os::Fd Channels::open_plain_terminal(Channel& channel) {
    return open_terminal(channel, -1);
}

os::Fd Channels::open_terminal(Channel& channel, int model) {
    os::CopiedTerminal terminal = os::open_copied_terminal(model).value_or(os::CopiedTerminal());
    if (terminal.ours) {
        channel.is_terminal = true;
        channel.model = model;
        attach(channel, std::move(terminal.ours));
    }
    return std::move(terminal.theirs);
}

bool Channels::open_spool(Channel& channel) {
    std::optional<os::Spool> spool = os::Spool::open();
    channel.id = spool ? notifier().watch(spool->file()) : -1;
    if (spool && channel.id >= 0 && spool->is_watched_by(notifier())) {
        channel.spool = std::move(spool);
    }
    return channel.spool.has_value();
}

const os::WriteNotifier& Channels::notifier() {
    if (!notifier_ && notifier_.emplace().fd() >= 0) {
        notifier_watch_ = loop_.watch_readable(notifier_->fd(), [this] { read_in_turns(kNoChannel); });
    }
    return *notifier_;
}

void Channels::attach(Channel& channel, os::Fd pipe) {
    ::fcntl(pipe.get(), F_SETFL, O_NONBLOCK);
    channel.pipe = std::move(pipe);
    watch(channel);
}

void Channels::watch(Channel& channel) {
    channel.is_paused = false;
    channel.watch = loop_.watch_readable(channel.pipe.get(), [this, &channel] {
        channel.is_paused = is_held_up(channel);
        if (channel.is_paused) {
            channel.watch.reset();  // resume() installs the watch again.
        } else if (channel.id >= 0) {
            read_in_turns(channel.id);
        } else {
            show(channel, take(channel, kReadBytes));
        }
    });
}

void Channels::resume() {
    for (Channel& channel : channels_) {
        if (channel.is_paused && channel.spool) {
            read_spools_soon();
        } else if (channel.is_paused) {
            watch(channel);
        }
    }
}

// Reads the channels for which writes have been reported, plus the channel with the id `also`, and shows their text in
// the order of the writes. A read may return text whose write was reported only during this call, so the reports are
// fetched again after each pass.
void Channels::read_in_turns(int also) {
    constexpr int kAny = os::WriteNotifier::kAny;
    std::vector<int> writers;
    std::map<int, std::string> texts;
    std::map<int, Channel*> channels;
    std::size_t size = 0;
    for (int pass = 0; notifier_ && pass < kMaxPasses && size < kReadBytes; ++pass, also = kNoChannel) {
        std::vector<int> news = notifier_->take_writes();
        if (news.empty() && also == kNoChannel) {
            break;
        }
        const bool reads_all = also == kAny || std::ranges::count(news, kAny) > 0;
        for (Channel& channel : channels_) {
            const bool has_written = std::ranges::find(news, channel.id) != news.end();
            if (channel.id >= 0 && (has_written || reads_all || also == channel.id)) {
                news.insert(news.end(), has_written ? 0 : 1, channel.id);
                const std::string_view bytes = take_unless_held_up(channel);
                size += bytes.size();
                texts[channel.id] += bytes;
                channels[channel.id] = &channel;
            }
        }
        writers.insert(writers.end(), news.begin(), news.end());
    }
    writers.erase(std::unique(writers.begin(), writers.end()), writers.end());
    for (const Turn& turn : in_turns(writers, texts)) {
        show(*channels[turn.writer], turn.text);
    }
}

void Channels::read_spools_soon() {
    if (!std::exchange(reads_soon_, true)) {
        soon_.start(Duration::zero(), [this] {
            reads_soon_ = false;
            read_in_turns(os::WriteNotifier::kAny);
        });
    }
}

std::string_view Channels::take_unless_held_up(Channel& channel) {
    const bool is_held = is_held_up(channel);
    const std::string_view bytes = is_held ? "" : take(channel, kReadBytes);
    // Only a spool needs this care. If data is left in a pipe, the pipe's watch fires again.
    if (channel.spool) {
        channel.is_paused = is_held;
        if (is_held || bytes.size() == kReadBytes) {
            limit_backlog(channel);
        }
        if (bytes.size() == kReadBytes) {
            read_spools_soon();
        }
    }
    return bytes;
}

// Drops the oldest unread output of a spool if the backlog takes too much memory. Unlike a pipe, a spool never blocks
// its writer, so it would grow without limit while the console's disk is stalled.
void Channels::limit_backlog(Channel& channel) {
    constexpr std::size_t kKept = ConsoleOutput::kFullBytes;
    const std::size_t unread = unread_in(channel);
    if (!channel.spool || unread <= kKept) {
        return;
    }
    backlog_limit_ = backlog_limit_ > 0 ? backlog_limit_ : os::usable_memory() / kMemoryShareOfSpools;
    if (unread * channels_.size() + channel.console->waiting_bytes() > backlog_limit_) {
        channel.spool->skip(unread - kKept);
        if (!std::exchange(backlog_reported_, true)) {
            warn_("the console's file takes output too slowly; lines of workers are dropped to save memory");
        }
    }
}

std::string_view Channels::take(Channel& channel, std::size_t limit) {
    const std::span<char> room(buffer_.get(), std::min(limit, kReadBytes));
    const os::Spool::Piece piece = channel.spool ? channel.spool->read(room) : read_pipe(channel, room);
    const std::string_view bytes(room.data(), piece.size);
    if (!bytes.empty()) {
        last_output_ = channel.read_at = os::now();
        channel.read_bytes += std::ssize(bytes);
        channel.stream.record(bytes, piece.up_to_stderr, last_output_);
    }
    return bytes;
}

void Channels::show(Channel& channel, std::string_view bytes) {
    if (bytes.empty()) {
        return;
    }
    const bool armed = channel.stream.flush_at().has_value();
    channel.stream.show(bytes, last_output_);
    // If the reader of a piped stdout has gone, as with `| head`, the worker may have to get a broken pipe. The loss of
    // a terminal, or of the reader of stderr alone, must not kill a worker that is saving its state.
    if (channel.has_stdout && channel.pipe && !channel.is_terminal && !channel.stream.is_shown()) {
        on_reader_lost(channel);
    }
    if (!armed && channel.stream.flush_at() && earlier_) {
        earlier_();
    }
}

// Closes the worker's pipe, unless StdoutReader wants to hide the reader's loss. While it waits for a signal that would
// explain the loss, reading is mostly suspended. So a program with much output cannot finish in that time, and still
// gets its broken pipe behind `head`.
void Channels::on_reader_lost(Channel& channel) {
    constexpr auto kLookForSignal = std::chrono::milliseconds(500);
    if (!reader_.try_to_hide_loss()) {
        close_pipe(channel);
    } else if (!reader_.is_loss_explained()) {
        channel.awaits_signal = true;
        signal_wait_.start(kLookForSignal, [this] {
            for (Channel& waiting : channels_) {
                waiting.awaits_signal = false;
            }
            resume();
        });
    }
}

void Channels::read_all(Channel& channel) {
    read_in_turns(kNoChannel);  // First show what other workers wrote earlier.
    limit_backlog(channel);
    // FIONREAD may not yet count the latest writes to a pseudo-terminal, so a fixed amount is tried there.
    for (std::size_t left = channel.is_terminal ? 2 * kReadBytes : unread_in(channel); left > 0;) {
        const std::string_view bytes = take(channel, left);
        left = bytes.empty() ? 0 : left - bytes.size();
        show(channel, bytes);
    }
}

void Channels::catch_up(Channel& channel) {
    if (channel.spool || !is_held_up(channel)) {
        read_all(channel);
    }
}

void Channels::drain(Channel& channel) {
    read_all(channel);
    channel.stream.finish();
}

Instant Channels::last_output() const {
    return std::ranges::any_of(channels_, &Channel::is_paused) ? os::now() : last_output_;
}

std::optional<Instant> Channels::next_deadline() const {
    std::optional<Instant> next;
    for (const Channel& channel : channels_) {
        next = core::earliest({next, channel.stream.flush_at()});
    }
    return next;
}

void Channels::tick(Instant now) {
    for (Channel& channel : channels_) {
        if (const auto flush_at = channel.stream.flush_at(); !flush_at || *flush_at > now) {
            continue;
        }
        // Do not flush an unfinished line if its rest is just waiting to be read. Flushing is meant for prompts.
        if (channel.is_paused || unread_in(channel) > 0) {
            channel.stream.wait_for_more(now);
        } else {
            channel.stream.flush();
        }
    }
}

void Channels::resize() {
    for (const Channel& channel : channels_) {
        if (channel.is_terminal && channel.pipe) {
            os::copy_window_size(channel.model, channel.pipe.get());
        }
    }
}

}  // namespace ddl::run
