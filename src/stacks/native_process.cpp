#include "stacks/native_process.hpp"

#include <fcntl.h>
#include <sys/syscall.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstring>
#include <functional>
#include <sstream>
#include <thread>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "core/stacks/threads.hpp"
#include "core/stacks/waits.hpp"
#include "os/clock.hpp"
#include "os/process_counters.hpp"
#include "stacks/process_files.hpp"
#include "stacks/system_call.hpp"

namespace ddl::stacks {
namespace {

// Puts a frame named "futex" on top of the stack of a thread that sleeps in a futex. The C library's own function
// cannot be used to recognize that wait, because it has no symbol, or one of many names.
void mark_futex(wire::Frames& frames) {
    const wire::Frame futex{std::string(core::kFutexFrame), "kernel"};
    if (frames.front().function.starts_with("0x")) {
        frames.front() = futex;
    } else {
        frames.insert(frames.begin(), futex);
    }
}

// A stop cuts a large read from these devices short, but none from a file.
bool has_endless_device_open(pid_t pid) {
    return std::ranges::any_of(os::descriptor_targets(pid), [](const auto& descriptor) {
        return starts_with_any(descriptor.second, {"/dev/zero", "/dev/urandom", "/dev/random"});
    });
}

}  // namespace

std::string ptrace_refusal(int error) {
    return concat({"ptrace is forbidden here (", std::strerror(error),
                   "), so ddlaunch cannot read stacks of running native code; allow it in the container (SYS_PTRACE, "
                   "seccomp), set kernel.yama.ptrace_scope to 1 or 0, or call enable_stack_dumps"});
}

NativeProcess::NativeProcess(const UnwindTable& module, TracedThreads& traced, pid_t pid)
    : traced_(traced), pid_(pid), unwinder_(module, pid, reader_of(memory_)) {
}

std::vector<pid_t> NativeProcess::threads_by_interest() {
    std::vector<pid_t> ids = os::threads_of(pid_);
    std::ranges::sort(ids);
    std::erase_if(threads_, [&ids](const auto& entry) { return !std::ranges::binary_search(ids, entry.first); });
    std::erase_if(ids, [this](pid_t id) { return threads_[id].is_of_library; });
    // Find the thread that the main thread joins: pthread_join waits in a futex whose expected value is that thread's
    // id.
    const SystemCall of_main(read_system_call(pid_, pid_));
    std::map<pid_t, std::int64_t> interest;
    for (const pid_t id : ids) {
        const bool is_joined = of_main.is(SYS_futex) && of_main.argument(2) == static_cast<std::uint64_t>(id);
        interest[id] = id == pid_  ? INT64_MAX
                       : is_joined ? INT64_MAX - 1
                                   : os::read_thread(pid_, id).value_or(os::ProcessFacts()).cpu_ticks;
    }
    std::ranges::stable_sort(ids, std::greater(), [&interest](pid_t id) { return interest[id]; });
    return ids;
}

// /proc does not tell whether a running thread is inside a system call. So a thread counts as transferring for a while
// after it has slept in a transfer, or has moved more bytes than the kernel moves in one piece.
void NativeProcess::Thread::look_for_transfer(pid_t pid, pid_t id, const SystemCall& now) {
    constexpr Duration kTransferLasts = std::chrono::seconds(2);
    constexpr std::int64_t kTicksOfComputing = 2;  // One tick may come from rounding.
    // The kernel counts a call's bytes when it returns. Reading the ticks first ensures that no such call is missed.
    const std::int64_t user_ticks = os::read_thread(pid, id).value_or(os::ProcessFacts()).user_ticks;
    std::istringstream io(
        os::read_whole(concat({"/proc/", std::to_string(pid), "/task/", std::to_string(id), "/io"})).value_or(""));
    std::string name;
    std::int64_t read = 0;
    std::int64_t written = 0;
    io >> name >> read >> name >> written;
    const bool reads_much = read - read_bytes > PIPE_BUF;
    const bool moves_much = written - written_bytes > PIPE_BUF || (reads_much && has_endless_device_open(pid));
    const bool continues = os::now() - looked_at <= kTransferLasts;
    const bool transfers = now.transfers_all() || (moves_much && continues);
    if (!continues) {
        sighting = Sighting::kOther;
        first_looked_at = os::now();
    }
    if (transfers) {
        transfer_until = os::now() + kTransferLasts;
    }
    if (!continues || transfers) {
        first_user_ticks = user_ticks;
        has_advanced = false;
    } else if (reads_much || user_ticks - first_user_ticks >= kTicksOfComputing) {
        has_advanced = true;
    }
    looked_at = os::now();
    read_bytes = read;
    written_bytes = written;
}

// Whether the thread may be stopped now without disturbing it. A stop can cut a long read or write short.
bool NativeProcess::Thread::may_stop(StackRequest::Kind kind, const SystemCall& now, bool has_woken) {
    const bool may_transfer = !now.is_blocked() && os::now() < transfer_until;
    const Sighting before = std::exchange(sighting, !now.is_blocked()  ? Sighting::kRunning
                                                    : now.only_waits() ? Sighting::kWaiting
                                                                       : Sighting::kOther);
    if (kind == StackRequest::Kind::kWatched) {
        const bool is_harmless = sighting == Sighting::kWaiting || (sighting == Sighting::kRunning && !has_woken);
        return before != Sighting::kOther && is_harmless && !may_transfer;
    }
    return kind == StackRequest::Kind::kHung || (now.is_blocked() ? now.resumes_unchanged() : !may_transfer);
}

void NativeProcess::observe_running(std::vector<pid_t> ids) {
    constexpr Duration kPatience = std::chrono::milliseconds(500);
    const auto is_settled = [&](pid_t id) {
        const SystemCall call(read_system_call(pid_, id));
        Thread& thread = threads_[id];
        if (call.is_running() || call.transfers_all()) {
            thread.look_for_transfer(pid_, id, call);
        }
        return !call.is_running() || thread.has_advanced || os::now() < thread.transfer_until ||
               os::now() - thread.first_looked_at > kPatience;
    };
    for (std::erase_if(ids, is_settled); !ids.empty(); std::erase_if(ids, is_settled)) {
        std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
}

int NativeProcess::update(pid_t id, Thread& thread, StackRequest::Kind kind) {
    const bool is_hung = kind == StackRequest::Kind::kHung;
    // kWatched may stop a thread that polls only while it sleeps, so it waits up to 20 ms for that.
    const bool polls = kind == StackRequest::Kind::kWatched &&
                       os::read_activity(id).value_or(os::ThreadActivity()).sleeps > thread.sleeps;
    std::string text = read_system_call(pid_, id);
    for (int looks = polls ? 20 : 0; looks > 0 && SystemCall(text).is_running(); --looks) {
        thread.look_for_transfer(pid_, id, SystemCall(text));
        std::this_thread::sleep_for(std::chrono::milliseconds(1));
        text = read_system_call(pid_, id);
    }
    const os::ThreadActivity activity = os::read_activity(id).value_or(os::ThreadActivity());
    const SystemCall call(text);
    const bool has_woken = activity.sleeps > thread.sleeps;
    thread.sleeps = std::max(thread.sleeps, activity.sleeps);
    thread.last.wakeups += has_woken ? 1 : 0;
    thread.last.state = activity.state;
    if (!is_hung && !has_woken && call.is_blocked() && text == thread.call) {
        return 0;
    }
    thread.look_for_transfer(pid_, id, call);
    std::vector<std::uint64_t> addresses;
    const auto unwind = [&](const Registers& registers) {
        addresses = unwinder_.unwind(registers);
        thread.sleeps = os::read_activity(id).value_or(activity).sleeps + (call.is_blocked() ? 1 : 0);
    };
    // kWatched has seen the thread run twice without a sleep between. Only a read from a device lasts so long.
    const bool may_be_in_call = !is_hung && call.is_running() && !thread.has_advanced &&
                                (kind == StackRequest::Kind::kRunning || has_endless_device_open(pid_));
    const bool stops =
        thread.may_stop(kind, call, has_woken) && !may_be_in_call && activity.state != 'D' && activity.state != 'Z';
    const int error = stops ? traced_.while_stopped(id, std::chrono::milliseconds(is_hung ? 1000 : 250), unwind) : 0;
    if (error != 0 && error != ESRCH && error != ETIMEDOUT && activity.tracer == 0) {
        if (const auto facts = os::read_thread(pid_, id); facts && !facts->exiting) {
            return error;
        }
    }
    if (addresses.empty() && call.is_blocked()) {
        addresses = unwinder_.unwind(call.registers());
    }
    wire::Stack& stack = thread.last.stack;
    stack = unwinder_.stack_of(addresses);
    // Forget the call if a kWatched request did not stop the thread, so that the next request tries for more frames.
    thread.call = stops || kind != StackRequest::Kind::kWatched ? text : "";
    if (id == pid_) {
        stack.thread.clear();
    } else if (stack.thread.empty()) {  // only runtime frames are on the stack, as in an idle thread of a pool
        stack.frames.resize(stack.frames.size() > 1 ? stack.frames.size() : 0);
        stack.thread = "without a name";
    }
    thread.is_of_library = core::is_library_thread(stack);
    if (!core::drop_frames_inside_wait(stack.frames) && call.is(SYS_futex) && !stack.frames.empty()) {
        mark_futex(stack.frames);
    }
    return 0;
}

StackAnswer NativeProcess::answer(const StackRequest& request) {
    if (request.kind == StackRequest::Kind::kAddresses) {
        std::vector<std::uint64_t> addresses(request.addresses.begin(), std::ranges::find(request.addresses, 0U));
        for (std::size_t caller = 1; caller < addresses.size(); ++caller) {
            --addresses[caller];  // point into the call instruction, not at the instruction after it
        }
        return {{{unwinder_.stack_of(addresses)}}};
    }
    // Reopen the memory file for each request, because an exec makes the old descriptor useless.
    memory_.reset(::open(("/proc/" + std::to_string(pid_) + "/mem").c_str(), O_RDONLY | O_CLOEXEC));
    constexpr std::size_t kMaxThreads = 128;
    std::vector<pid_t> ids = request.thread == 0 ? threads_by_interest() : std::vector{request.thread};
    ids.resize(std::min(ids.size(), kMaxThreads));
    if (request.kind == StackRequest::Kind::kRunning) {
        observe_running(ids);
    }
    StackAnswer answer;
    for (const Instant deadline = os::now() + std::chrono::seconds(2); const pid_t id : ids) {
        Thread& thread = threads_[id];
        if (const int error = update(id, thread, request.kind); error != 0) {
            return {.error = ptrace_refusal(error)};
        }
        const bool is_known = std::ranges::count(answer.threads, thread.last.stack, &ThreadStack::stack) > 0;
        if (!is_known && !thread.last.stack.frames.empty() && (!thread.is_of_library || id == request.thread)) {
            answer.threads.push_back(thread.last);
        }
        if (os::now() > deadline && answer.threads.size() > 1) {
            break;
        }
    }
    return answer;
}

}  // namespace ddl::stacks
