// Finds out what the workers of a round that hangs are doing, before they are ended.
//
// Owned by Driver. Each worker is asked in the best way there is: the frames in a Python interpreter's memory; else
// py-spy; else the stack reader; else its library's signal handler; and in any case /proc. All at the same time, but
// py-spy only after NCCL's own service. Never blocks; answers once, in time, with core::WorkersHung: a worker that
// hangs is told to core only then, since core would end it.
#pragma once

#include <sys/types.h>

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/agent/agent.hpp"
#include "net/timer.hpp"
#include "run/children/command.hpp"
#include "run/hangs/nccl_ras.hpp"
#include "run/workers/recorder_dump.hpp"
#include "run/workers/stack_reader.hpp"
#include "run/workers/worker_channel.hpp"

namespace ddl::run {

struct TraceTarget {
    int local_rank = 0;
    int rank = 0;
    pid_t pid = 0;  // of the process that the agent has started
};

class Tracer {
public:
    using Sink = std::function<void(core::AgentEvent)>;

    enum class Scope : std::uint8_t { kWorkers, kWorkersAndNccl };

    Tracer(Children& children, WorkerChannel& channel, StackReader& reader, Scope scope, Sink sink);

    // `hung` go into the event, and those that are found stopped; none: the round hangs elsewhere. While one call is
    // under way, another adds its workers to it.
    void take(const std::vector<TraceTarget>& targets, std::vector<core::Hung> hung);
    // The workers are about to be ended: what is known by now has to do.
    void conclude();
    // The workers are gone already.
    void forget();

private:
    struct Inquiry {
        int local_rank = 0;
        int rank = 0;
        pid_t pid = 0;                    // of the program itself
        bool stopped = false;             // by a signal or a debugger, before it was asked
        bool is_unknown_python = false;   // only a tool can read its stack
        bool needs_tool = false;          // py-spy, which has not been started yet
        std::vector<wire::Stack> stacks;  // the best so far, one for each thread
        bool has_stacks = false;
        bool awaits_handler = false;
        pid_t thread = 0;         // that has missed its limit; 0: none has
        std::string thread_name;  // as in wire::Stack
        StackReader::Pending request;
        std::unique_ptr<Command> command;
        std::unique_ptr<RecorderDump> dump;

        [[nodiscard]] bool is_open() const {  // a better answer is under way
            return request || command || (awaits_handler && !has_stacks);
        }
    };

    void begin(Inquiry& inquiry);
    void ask_library(Inquiry& inquiry);
    void ask_reader(Inquiry& inquiry, const stacks::StackRequest& request);
    void on_answer(Inquiry& inquiry, bool is_from_handler, const stacks::StackAnswer& answer);
    void read_native(Inquiry& inquiry);
    void read_native_wait(Inquiry& inquiry);
    [[nodiscard]] bool run_py_spy(Inquiry& inquiry, const std::string& program);
    void limit_workers(Duration limit);
    void start_tools();
    void ask_nccl(pid_t worker);
    void heard(int local_rank, const wire::StackTaken& stack);
    void conclude_if_all_told();
    void note_hung(std::vector<core::Hung> hung);
    void blame_stopped();
    [[nodiscard]] std::vector<wire::Trace> told() const;

    Children& children_;
    WorkerChannel& channel_;
    StackReader& reader_;
    Scope scope_;
    Sink sink_;
    bool under_way_ = false;
    std::vector<core::Hung> hung_;
    Instant hung_at_{};  // from which their times count back
    std::vector<std::unique_ptr<Inquiry>> inquiries_;
    std::unique_ptr<NcclRas> ras_;
    bool ras_open_ = false;
    std::vector<std::string> ras_lines_;
    bool early_ = false;  // others may yet hang with them
    bool workers_timed_out_ = false;
    net::Timer limit_;
    net::Timer pause_;
};

}  // namespace ddl::run
