// The pipes, terminals and spools through which workers' output reaches the agent, and the reading of them.
//
// Owned by LogPump, which decides where each stream goes. The loop reads a channel when it was written to, never by
// polling, and not while its console or file is full. If the console's reader goes away, a pipe that stands in for
// stdout is closed when StdoutReader says that its writers must notice. Nothing here blocks.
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
#include "run/output/stdout_reader.hpp"
#include "run/output/worker_stream.hpp"

namespace ddl::run {

struct Channel {
    WorkerStream stream;
    ConsoleOutput* console = nullptr;  // null: shown nowhere
    std::string log{};                 // path; empty: none

    std::optional<os::Spool> spool{};  // or:
    os::Fd pipe{};
    bool is_terminal = false;
    int model = -1;                       // the terminal of which it is a copy
    bool has_stdout = false;              // it stands in for the shell's stdout, alone or besides stderr
    bool is_paused = false;               // while its console or file is full
    bool awaits_signal = false;           // its console has no reader, and no signal has explained that yet
    int id = -1;                          // of its writes in the notifier; negative: they are not reported
    std::unique_ptr<net::Watch> watch{};  // of the pipe, so it must go first
    Instant read_at{};
    std::int64_t read_bytes = 0;
};

class Channels {
public:
    Channels(net::Loop& loop, StdoutReader& reader, std::function<void(std::string)> warn);

    // The reference holds until remove(). One of the next two functions must follow.
    Channel& add(Channel channel);
    // These return the worker's end; an empty one: see errno.
    [[nodiscard]] os::Fd open_pipe(Channel& channel);
    // A pseudo-terminal that changes no byte, and is no copy of the console.
    [[nodiscard]] os::Fd open_plain_terminal(Channel& channel);
    // Of the console's kind, or a pipe if there is none. `takes_turns`: its order among other channels matters.
    [[nodiscard]] os::Fd open_stand_in(Channel& channel, bool takes_turns);
    // Lets stdout into the channel of stderr, whose end is `its_stderr`.
    [[nodiscard]] static os::Fd share(Channel& channel, const os::Fd& its_stderr);
    // `is_kept`: a relay takes over if a process still holds it.
    void remove(Channel& channel, bool is_kept);

    // Of a living worker: what is there, as far as the console takes it.
    void catch_up(Channel& channel);
    // Of one that has ended: all that is there, whatever others add meanwhile, and an unfinished last line.
    void drain(Channel& channel);
    // A console or a file has room again.
    void resume();

    // As LogPump's functions of these names.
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
    // Both are valid until the next call of either.
    [[nodiscard]] std::string_view take_unless_held_up(Channel& channel);
    [[nodiscard]] std::string_view take(Channel& channel, std::size_t limit);
    void show(Channel& channel, std::string_view bytes);

    net::Loop& loop_;
    StdoutReader& reader_;
    std::function<void(std::string)> warn_;
    std::function<void()> earlier_;
    std::optional<os::WriteNotifier> notifier_;  // made when first needed: closing it takes milliseconds
    std::unique_ptr<net::Watch> notifier_watch_;
    std::list<Channel> channels_;
    net::Timer soon_;
    net::Timer signal_wait_;
    bool reads_soon_ = false;
    std::size_t backlog_limit_ = 0;  // bytes, for all spools; 0: not looked up yet
    bool backlog_reported_ = false;
    std::unique_ptr<char[]> buffer_;  // not cleared: few workers ever fill it, and each page that is touched costs
    Instant last_output_{};
};

}  // namespace ddl::run
