// Workers' output: files, prefixed console lines, and the last stderr lines for the report.
//
// Default (neither -r nor -t): the report needs each worker's own stderr, so it passes through here, by a stand-in of
// the console's kind: a spool for a file (os/spool.hpp), a copied terminal, or else a pipe. stdout shares the stand-in
// where both lead to one place, which keeps their order. A separate stdout also passes through, byte for byte,
// on its way to a log's pipe (run/output/stdout_purpose.hpp). Any other stdout is inherited. -r: straight into a file.
// -t: pipe, file and console with prefix. With --hang-timeout nothing is inherited. A rank that --local-ranks-filter
// leaves out keeps its files and its tail. Without a usable log directory the console gets what files would have got.
//
// Owned by Driver, which must ignore SIGPIPE. The console gets whole lines, or an unfinished one after 100 ms or at a
// CR. Files are the file process's (run/output/file_process.hpp). While console or file take less than comes, the
// streams that feed them are not read: the loop never waits. After a second, a file gets a mark where lines are
// missing, and so does a console whose lines are in log files as well.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "base/time.hpp"
#include "net/loop.hpp"
#include "os/fd.hpp"
#include "plan/launch_plan.hpp"
#include "run/output/console_output.hpp"
#include "run/output/file_process.hpp"
#include "run/output/relay.hpp"
#include "run/output/stdout_reader.hpp"
#include "run/workers/worker_files.hpp"

namespace ddl::run {

// What a worker's descriptors 1 and 2 should be; -1 means inherited. Close after the spawn (RAII).
struct WorkerStreams {
    os::Fd out;
    os::Fd err;
    std::string error_file;  // path for TORCHELASTIC_ERROR_FILE
    std::string stderr_log;  // path of the log that is to have all of its stderr; empty: none
};

struct SeenOutput {
    Instant last{};              // of what came through a pipe; else the worker's start
    std::vector<int> own_files;  // the worker's descriptors that lead straight into its log files
    bool has_stdout = false;     // in one way or the other
    std::int64_t piped_bytes = 0;
};

class LogPump {
public:
    // `warn` gets one line for each kind of trouble that the job survives (log files, console), once per pump.
    LogPump(net::Loop& loop, const plan::LaunchPlan& plan, FileProcess& files, std::function<void(std::string)> warn,
            ConsoleOutputs console);
    ~LogPump();

    // Where error files of workers without a log directory are to lie, as the guard knows it too. Before open().
    void keep_error_files_in(std::string private_directory);

    [[nodiscard]] bool has_files() const;  // any worker is to write log files

    [[nodiscard]] bool has_shared_stdout() const;  // a worker has inherited it, or shares a stand-in with stderr

    [[nodiscard]] bool has_console_only_output() const;  // a worker's output has passed through here, into no log file

    // Makes a captured stdout a terminal, for the workers whose streams are opened next.
    void use_terminal_for_stdout(bool is_wanted);

    // For all workers that will be opened next, so that their disk is waited for once.
    void prepare(const std::vector<plan::RankPlace>& places);

    // Opens files and pipes for one worker of a round. Trouble with log files is a warning; an error is lack of pipes.
    [[nodiscard]] Result<WorkerStreams> open(const plan::RankPlace& place);

    // Reads what the worker has written (it has ended), without blocking, and puts out an unfinished last line;
    // grandchildren may keep the pipe open and go on writing.
    void drain(int local_rank);

    // What a worker has said of an error: in its error file, and last on its streams, if they are seen. Waits for a
    // disk half a second at most.
    [[nodiscard]] LeftInFiles look(int local_rank, const std::string& error_file);

    // The worker stays for another round: what it has said so far explains no later failure.
    void forget_tail(int local_rank, int pid);

    // Reads what a living worker has written by now, as far as the console takes it.
    void catch_up(int local_rank);

    // When any worker wrote last, as far as it went through a pipe; now, while the console keeps one waiting.
    [[nodiscard]] Instant last_output() const;
    [[nodiscard]] SeenOutput seen_output(int local_rank) const;  // of a worker that was opened
    // Returns the last line of each of the worker's streams that pass through the agent, in one text.
    [[nodiscard]] std::string latest_lines(int local_rank) const;
    // When the worker last began a traceback, as far as its output has passed through the agent.
    [[nodiscard]] std::optional<Instant> last_traceback_at(int local_rank) const;

    // When unfinished lines that have been quiet for 100 ms are to be put out by tick(). The caller re-arms its alarm
    // when `earlier` runs, which is when such a time has come up between two of its own turns.
    [[nodiscard]] std::optional<Instant> next_deadline() const;
    void tick(Instant now);
    void when_deadline_is_earlier(std::function<void()> earlier);

    [[nodiscard]] StdoutReader& stdout_reader();

    // The terminal's window has another size now.
    void resize();

    // Ends an unfinished line on the console, before the launcher writes a line of its own.
    void end_line();

    // Ends the round: drains, flushes partial lines, closes all pipes and files but those of local ranks that stay.
    void close_round(const std::vector<int>& staying = {});
    // From now on, a stream that is closed while a process still writes to it goes to a relay (run/output/relay.hpp).
    void relay_after_close(Relaying relaying);

    // Removes the temporary directory of the workers' error files, with all that the workers have put into it.
    // Call this after the job's last round.
    void remove_private_directory();

private:
    struct Impl;
    std::unique_ptr<Impl> impl_;
};

}  // namespace ddl::run
