#include "run/workers/tracer.hpp"

#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <fstream>
#include <utility>

#include "base/text.hpp"
#include "core/hangs/places.hpp"
#include "core/stacks/threads.hpp"
#include "core/stacks/traces.hpp"
#include "core/stacks/waits.hpp"
#include "os/bounded_read.hpp"
#include "os/by_argument.hpp"
#include "os/clock.hpp"
#include "os/family.hpp"
#include "os/host.hpp"
#include "os/procfs.hpp"
#include "stacks/frame_names.hpp"
#include "stacks/python_stack.hpp"

namespace ddl::run {
namespace {

constexpr auto kToolLimit = std::chrono::seconds(8);
// Who waits for a worker that hangs misses its own limit a moment later, also on other nodes. They are all looked at
// before the first one's word ends the round everywhere.
constexpr auto kTogether = std::chrono::milliseconds(800);
constexpr std::size_t kToThreadStart = 200;
constexpr auto kUsualPythonExit = std::chrono::seconds(5);

// A tool that is installed in the environment that the program runs in, which may not be in PATH.
std::string py_spy_beside(pid_t pid) {
    std::ifstream arguments("/proc/" + std::to_string(pid) + "/cmdline");
    std::string program;
    std::getline(arguments, program, '\0');
    return program.substr(0, program.rfind('/') + 1) + "py-spy";
}

struct Look {
    std::vector<std::string> state;
    std::vector<wire::Stack> python;  // empty: it is no Python that is known
};

Look look_into(pid_t pid) {
    const std::optional<stacks::PythonProcess> python = stacks::PythonProcess::open(pid);
    Look look{os::what_it_does(pid),
              core::python_stacks(python ? python->all_stacks(kToThreadStart) : std::vector<wire::Frames>())};
    core::keep_likeliest_threads(look.python);
    for (wire::Stack& stack : look.python) {
        stack.frames.resize(std::min(stack.frames.size(), stacks::kMostFrames));
    }
    return look;
}

// If the program waits for its DataLoader, adds the frames of the first worker that has not finished its batch.
void add_stuck_loader(pid_t program, std::vector<wire::Stack>& threads) {
    const auto read = [](pid_t pid) {
        std::optional<stacks::PythonProcess> python = stacks::PythonProcess::open(pid);
        return python ? python->stack(kToThreadStart) : std::nullopt;
    };
    if (std::ranges::any_of(threads, core::polls_its_loader, &wire::Stack::frames)) {
        for (const os::ProcessFacts& child : os::descendants_of(program, {})) {
            const auto stack = os::bounded_read(child.pid, read);
            if (stack && *stack && core::add_loader_worker(threads, **stack)) {
                return;
            }
        }
    }
}

}  // namespace

Tracer::Tracer(Children& children, WorkerChannel& channel, StackReader& reader, Scope scope, Sink sink)
    : children_(children),
      channel_(channel),
      reader_(reader),
      scope_(scope),
      sink_(std::move(sink)),
      limit_(children.loop()),
      pause_(children.loop()) {
    channel_.when_stack_comes([this](int local_rank, const wire::StackTaken& stack) { heard(local_rank, stack); });
}

void Tracer::note_hung(std::vector<core::Hung> hung) {
    const Instant now = os::now();
    for (core::Hung& earlier : hung_) {
        earlier.ago += now - hung_at_;
    }
    hung_at_ = now;
    for (core::Hung& one : hung) {
        for (const std::unique_ptr<Inquiry>& inquiry : inquiries_) {
            if (inquiry->local_rank == one.local_rank && inquiry->command) {
                one.stopped = inquiry->stopped;  // by now py-spy may have stopped it
            }
        }
        const bool known = std::any_of(hung_.begin(), hung_.end(),
                                       [&one](const core::Hung& other) { return other.local_rank == one.local_rank; });
        if (!known) {
            hung_.push_back(std::move(one));
        }
    }
}

void Tracer::take(const std::vector<TraceTarget>& targets, std::vector<core::Hung> hung) {
    note_hung(std::move(hung));
    if (std::exchange(under_way_, true)) {
        return;
    }
    early_ = !hung_.empty();
    for (const TraceTarget& target : targets) {
        const pid_t program = os::program_behind_tools(target.pid);
        if (os::is_dying(program)) {
            continue;  // it has said what it had to say, and ptrace could cut its dump short
        }
        const std::optional<UncaughtError> error = channel_.uncaught_error(program);
        if (scope_ == Scope::kWorkersAndNccl && error && os::now() - error->at < kUsualPythonExit) {
            continue;  // its traceback says where it was, and its stack would show only the exit
        }
        Inquiry& inquiry = *inquiries_.emplace_back(std::make_unique<Inquiry>());
        inquiry.local_rank = target.local_rank;
        inquiry.rank = target.rank;
        inquiry.pid = program;
        begin(inquiry);
    }
    if (scope_ == Scope::kWorkersAndNccl && !inquiries_.empty()) {
        ask_nccl(inquiries_.front()->pid);
    }
    limit_workers(kToolLimit);
    start_tools();
    pause_.start(kTogether, [this] {
        early_ = false;
        conclude_if_all_told();
    });
}

void Tracer::begin(Inquiry& inquiry) {
    for (const SharedPage& shared : channel_.pages()) {
        if (shared.local_rank == inquiry.local_rank && shared.pid > 0 &&
            (shared.page->thread != 0 || shared.page->stack_signal > 0)) {
            inquiry.pid = shared.pid;
            inquiry.thread = shared.page->thread;
            break;
        }
    }
    if (inquiry.thread != 0 && inquiry.thread != inquiry.pid) {
        inquiry.thread_name = os::read_thread(inquiry.pid, inquiry.thread).value_or(os::ProcessFacts()).command;
    }
    inquiry.stopped = os::is_stopped(inquiry.pid);
    if (scope_ == Scope::kWorkersAndNccl && !inquiry.stopped) {
        inquiry.dump = RecorderDump::ask(children_.loop(), inquiry.pid, [this] {
            children_.loop().post([this] { conclude_if_all_told(); });  // not from within that object
        });
    }
    std::optional<Look> look = os::bounded_read(inquiry.pid, look_into);
    if (!look) {
        inquiry.stacks = {
            {{{os::doing(inquiry.pid)}}, "state from /proc; its memory is locked, as by a driver or a file system"}};
        return;
    }
    wire::Stack& state = inquiry.stacks.emplace_back(wire::Stack{.source = "state from /proc"});
    for (std::string& line : look->state) {
        state.frames.push_back({std::move(line)});
    }
    const bool is_python = stacks::is_python_interpreter(inquiry.pid);
    const bool runs_python = !look->python.empty() && !look->python.front().frames.empty();
    inquiry.has_stacks = runs_python || (is_python && !look->python.empty());  // running nothing, it is about to end
    inquiry.needs_tool = inquiry.is_unknown_python = is_python && look->python.empty();
    if (runs_python) {
        inquiry.stacks = std::move(look->python);
        add_stuck_loader(inquiry.pid, inquiry.stacks);
    }
    if (runs_python && scope_ == Scope::kWorkersAndNccl && !inquiry.stopped) {
        read_native_wait(inquiry);
    } else if (inquiry.has_stacks) {
        ask_library(inquiry);
    } else if (!inquiry.needs_tool) {
        read_native(inquiry);
    }
}

void Tracer::limit_workers(Duration limit) {
    workers_timed_out_ = false;
    limit_.start(limit, [this] {
        workers_timed_out_ = true;
        conclude_if_all_told();
    });
}

// py-spy stops NCCL's service thread too, so it starts only when the service has answered.
void Tracer::start_tools() {
    for (const std::unique_ptr<Inquiry>& inquiry : inquiries_) {
        if (!ras_open_ && std::exchange(inquiry->needs_tool, false)) {
            if (!run_py_spy(*inquiry, "py-spy") &&
                !run_py_spy(*inquiry, os::bounded_read(inquiry->pid, py_spy_beside).value_or(""))) {
                read_native(*inquiry);
            }
            limit_workers(kToolLimit);
        }
    }
}

void Tracer::ask_nccl(pid_t worker) {
    ras_open_ = true;
    ras_ = std::make_unique<NcclRas>(
        children_.loop(), ras_address_of(worker), NcclRas::Format::kText, [this](std::vector<std::string> lines) {
            ras_open_ = false;
            ras_lines_ = std::move(lines);
            start_tools();
            children_.loop().post([this] { conclude_if_all_told(); });  // not from within that object
        });
}

// A stopped process takes the signal as soon as it is continued, before that thread does anything else, and stops
// again: if it went on, others that wait for it would do so, too, and nobody would see any more where they had been.
void Tracer::ask_library(Inquiry& inquiry) {
    for (const SharedPage& shared : channel_.pages()) {
        const int signal = shared.page->stack_signal;
        if (shared.pid != inquiry.pid || signal <= 0 || signal > SIGRTMAX) {
            continue;
        }
        const int thread = inquiry.thread == 0 ? shared.pid : inquiry.thread;
        const bool stopped = inquiry.stopped;
        siginfo_t info{};
        info.si_signo = signal;
        info.si_code = SI_QUEUE;
        info.si_pid = ::getpid();
        info.si_uid = ::getuid();
        info.si_value.sival_int = stopped ? wire::kStopAgain : 0;
        if (::syscall(SYS_rt_tgsigqueueinfo, shared.pid, thread, signal, &info) != 0) {
            continue;
        }
        if (stopped) {
            ::kill(shared.pid, SIGCONT);
        }
        inquiry.awaits_handler = true;
        return;
    }
}

void Tracer::read_native(Inquiry& inquiry) {
    using Kind = stacks::StackRequest::Kind;
    ask_reader(inquiry, {scope_ == Scope::kWorkers ? Kind::kRunning : Kind::kHung, inquiry.pid, inquiry.thread});
}

// Python's frames do not show a wait for the GPU, which may be in any line that uses a tensor.
void Tracer::read_native_wait(Inquiry& inquiry) {
    core::ThreadChoice choice;
    wire::Frames& frames = core::working_thread(inquiry.stacks, choice).frames;
    const auto add_wait = [this, &inquiry, &frames](const stacks::StackAnswer& answer) {
        const wire::Frames wait = stacks::native_wait_in(answer);
        frames.insert(frames.begin(), wait.begin(), wait.end());
        inquiry.request.reset();
        ask_library(inquiry);
        conclude_if_all_told();
    };
    if (core::wait_in(frames) == core::Wait::kNone) {
        const pid_t thread = core::leaves_work_to_threads(inquiry.stacks.front().frames) ? 0 : inquiry.pid;
        inquiry.request = reader_.ask({stacks::StackRequest::Kind::kHung, inquiry.pid, thread}, add_wait);
    }
    if (!inquiry.request) {
        ask_library(inquiry);
    }
}

void Tracer::ask_reader(Inquiry& inquiry, const stacks::StackRequest& request) {
    const bool is_from_handler = request.kind == stacks::StackRequest::Kind::kAddresses;
    inquiry.request = reader_.ask(request, [this, &inquiry, is_from_handler](const stacks::StackAnswer& answer) {
        inquiry.request.reset();
        on_answer(inquiry, is_from_handler, answer);
        conclude_if_all_told();
    });
}

// The handler is called even if it is not needed, because it calls the program's own.
void Tracer::on_answer(Inquiry& inquiry, bool is_from_handler, const stacks::StackAnswer& answer) {
    inquiry.has_stacks = !answer.threads.empty();
    if (inquiry.has_stacks) {
        inquiry.stacks.clear();
    } else if (scope_ == Scope::kWorkers && !answer.error.empty() && !is_from_handler) {
        inquiry.stacks.front().source += "; " + answer.error;  // whoever asks does not see the agent's warning
    }
    for (const stacks::ThreadStack& thread : answer.threads) {
        const bool is_named = is_from_handler || inquiry.thread != 0;
        inquiry.stacks.push_back({thread.stack.frames,
                                  is_from_handler ? "stack reported by the worker" : "native stack",
                                  is_named ? inquiry.thread_name : thread.stack.thread});
    }
    core::keep_likeliest_threads(inquiry.stacks);
    if (!is_from_handler) {
        ask_library(inquiry);
    }
}

bool Tracer::run_py_spy(Inquiry& inquiry, const std::string& program) {
    const auto ended = [this, &inquiry](const CommandResult& result) {
        if (wire::Frames frames = stacks::frames_of_py_spy(result.out); !frames.empty()) {  // else it may not look
            inquiry.stacks = {{std::move(frames), "stack by py-spy"}};
        }
        inquiry.is_unknown_python = false;
        inquiry.command.reset();
        conclude_if_all_told();
    };
    auto started =
        Command::start(children_, {{program, "dump", "--pid", std::to_string(inquiry.pid)}, kToolLimit}, ended);
    inquiry.command = started ? std::move(*started) : nullptr;
    return inquiry.command != nullptr;
}

void Tracer::heard(int local_rank, const wire::StackTaken& stack) {
    for (const std::unique_ptr<Inquiry>& inquiry : inquiries_) {
        if (inquiry->local_rank == local_rank && std::exchange(inquiry->awaits_handler, false) &&
            !inquiry->has_stacks) {
            stacks::StackRequest request{stacks::StackRequest::Kind::kAddresses, inquiry->pid};
            std::copy_n(stack.frames.begin(), std::min(stack.frames.size(), request.addresses.size()),
                        request.addresses.begin());
            ask_reader(*inquiry, request);
            return;
        }
    }
}

void Tracer::conclude_if_all_told() {
    const bool awaits_workers = early_ || std::any_of(inquiries_.begin(), inquiries_.end(),
                                                      [](const auto& inquiry) { return inquiry->is_open(); });
    const bool dumps =
        std::ranges::any_of(inquiries_, [](const auto& one) { return one->dump && one->dump->is_open(); });
    if (!ras_open_ && !dumps && (workers_timed_out_ || !awaits_workers)) {
        conclude();
    }
}

void Tracer::conclude() {
    if (!under_way_) {
        return;
    }
    blame_stopped();
    core::WorkersHung event{hung_, told()};
    forget();
    sink_(std::move(event));
}

// A round may hang without anybody's limit, by silence: whoever was stopped is the cause.
void Tracer::blame_stopped() {
    for (const std::unique_ptr<Inquiry>& inquiry : inquiries_) {
        const bool known = std::any_of(hung_.begin(), hung_.end(), [&inquiry](const core::Hung& one) {
            return one.local_rank == inquiry->local_rank;
        });
        if (inquiry->stopped && !known) {
            hung_.push_back({inquiry->local_rank, "in state T", {}, true});
        }
    }
}

void Tracer::forget() {
    limit_.cancel();
    pause_.cancel();
    ras_.reset();
    under_way_ = false;
    hung_.clear();
    inquiries_.clear();
    ras_lines_.clear();
}

std::vector<wire::Trace> Tracer::told() const {
    std::vector<wire::Trace> traces;
    for (const std::unique_ptr<Inquiry>& inquiry : inquiries_) {
        for (wire::Stack stack : inquiry->stacks) {
            stack.source += inquiry->is_unknown_python ? "; install py-spy for its Python stack" : "";
            core::merge(traces, {{inquiry->rank}, std::move(stack)});
        }
        if (const std::string path = inquiry->dump ? inquiry->dump->path() : ""; !path.empty()) {
            core::merge(traces, {.dump = path});
        }
    }
    if (!ras_lines_.empty()) {
        constexpr std::size_t kBytesShown = std::size_t{64} * 1024;
        wire::Trace of_nccl{.text = "NCCL's RAS service:\n  " + join(ras_lines_, "\n  ").substr(0, kBytesShown)};
        const std::vector<core::RasProcess> lagging = core::lagging_processes(ras_lines_);
        const std::vector<std::string> here = lagging.empty() ? std::vector<std::string>() : os::interface_addresses();
        for (const std::unique_ptr<Inquiry>& inquiry : inquiries_) {
            if (std::ranges::any_of(lagging, [&](const core::RasProcess& process) {
                    return process.pid == inquiry->pid && std::ranges::count(here, plain_address(process.address)) > 0;
                })) {
                of_nccl.behind.push_back(inquiry->rank);
            }
        }
        core::merge(traces, std::move(of_nccl));
    }
    return traces;
}

}  // namespace ddl::run
