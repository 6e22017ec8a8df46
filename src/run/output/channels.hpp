// Opens and reads the channels through which the workers' output reaches the agent. A channel is a pipe, a
// pseudo-terminal, or a spool (an in-memory file, see os::Spool).
//
// LogPump owns this object and decides where each stream goes. The event loop reads a channel when it was written to,
// never by polling, and pauses while the channel's console or log file is full. If the reader of the launcher's stdout
// goes away, StdoutReader decides when a worker's stdout pipe is closed so that the worker notices. Nothing here
// blocks.
#pragma once

#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "net/loop.hpp"
#include "net/timer.hpp"
#include "os/spool.hpp"
#include "os/write_notifier.hpp"
#include "run/output/relay.hpp"
#include "run/output/stdout_reader.hpp"
#include "run/output/worker_stream.hpp"

namespace ddl::run {

struct Channel {
    WorkerStream stream;
    ConsoleOutput* console = nullptr;  // Null if the output is not shown on a console.
    std::string log{};                 // The path of the log file. Empty if there is none.

    // The worker writes either to `spool` or to `pipe`. `pipe` may also be the agent's end of a pseudo-terminal.
    std::optional<os::Spool> spool{};
    os::Fd pipe{};
    bool is_terminal = false;
    int model = -1;  // The descriptor of the real terminal whose settings the pseudo-terminal copies, or -1.
    // Whether the channel replaces the stdout that the worker would otherwise inherit. It may carry stderr as well.
    bool has_stdout = false;
    bool is_paused = false;  // Reading is paused, usually because the console or the log file is full.
    // The console's reader has gone, and reading is briefly suspended to see whether a signal to the job explains that.
    bool awaits_signal = false;
    // The id under which the WriteNotifier reports writes to this channel. Negative if its writes are not reported.
    int id = -1;
    std::unique_ptr<net::Watch> watch{};  // Watches `pipe`, and is declared after it so that it is destroyed first.
    Instant read_at{};
    std::int64_t read_bytes = 0;
};

class Channels {
public:
    Channels(net::Loop& loop, StdoutReader& reader, std::function<void(std::string)> warn);

    // Adds a channel, and returns a reference that is valid until remove(). The caller must then open the channel with
    // one of the open_ functions below.
    Channel& add(Channel channel);
    // Opens the channel as a pipe. Each open_ function returns the worker's end, or an empty Fd with errno set.
    [[nodiscard]] os::Fd open_pipe(Channel& channel);
    // Opens the channel as a pseudo-terminal that passes bytes unchanged and does not copy the console's settings.
    [[nodiscard]] os::Fd open_plain_terminal(Channel& channel);
    // Opens the channel so that it looks like the console to the worker: a spool for a file, a pseudo-terminal for a
    // terminal, and otherwise a pipe. Set `takes_turns` if the order of writes across channels must be preserved.
    [[nodiscard]] os::Fd open_stand_in(Channel& channel, bool takes_turns);
    // Returns a descriptor with which a worker's stdout goes into the same channel as its stderr. `its_stderr` is the
    // worker's end of that channel.
    [[nodiscard]] static os::Fd share(Channel& channel, const os::Fd& its_stderr);
    // Removes the channel. If a process still writes to it and `relaying` is not off, a relay process (relay.hpp) takes
    // over the reading.
    void remove(Channel& channel, Relaying relaying);

    // Reads the pending output of a running worker, unless the console cannot take more.
    void catch_up(Channel& channel);
    // Reads all pending output of a worker that has ended, including an unfinished last line. Output that other
    // processes add to the channel meanwhile is not waited for.
    void drain(Channel& channel);
    // Resumes reading the paused channels. Call this when a console or a log file has room again.
    void resume();

    // last_output() returns when any worker last wrote. next_deadline() returns when tick() must flush unfinished
    // lines, and `earlier` is called when a new such deadline arises. resize() copies the terminal's new window size to
    // the pseudo-terminals.
    [[nodiscard]] Instant last_output() const;
    [[nodiscard]] std::optional<Instant> next_deadline() const;
    void tick(Instant now);
    void when_deadline_is_earlier(std::function<void()> earlier) {
        earlier_ = std::move(earlier);
    }
    void resize();

private:
    [[nodiscard]] os::Fd open_terminal(Channel& channel, int model);
    [[nodiscard]] bool open_spool(Channel& channel);
    [[nodiscard]] const os::WriteNotifier& notifier();
    void attach(Channel& channel, os::Fd pipe);
    void watch(Channel& channel);
    void read_in_turns(int also);
    void read_spools_soon();
    void read_all(Channel& channel);
    void on_reader_lost(Channel& channel);
    void limit_backlog(Channel& channel);
    // These two functions read from the channel into buffer_. The returned view is valid until the next call of either.
    [[nodiscard]] std::string_view take_unless_held_up(Channel& channel);
    [[nodiscard]] std::string_view take(Channel& channel, std::size_t limit);
    void show(Channel& channel, std::string_view bytes);

    net::Loop& loop_;
    StdoutReader& reader_;
    std::function<void(std::string)> warn_;
    std::function<void()> earlier_;
    // The notifier is created only when it is first needed, because closing it takes milliseconds.
    std::optional<os::WriteNotifier> notifier_;
    std::unique_ptr<net::Watch> notifier_watch_;
    std::list<Channel> channels_;
    net::Timer soon_;
    net::Timer signal_wait_;
    bool reads_soon_ = false;
    // The most unread bytes that all spools together may hold. 0 until it is first computed.
    std::size_t backlog_limit_ = 0;
    bool backlog_reported_ = false;
    // The read buffer is left uninitialized. Few workers ever fill it, and untouched pages cost no memory.
    std::unique_ptr<char[]> buffer_;
    Instant last_output_{};
};

}  // namespace ddl::run
