// The shim is a library that the agent preloads into native workers. It makes stdout line-buffered while stdout goes to
// the agent's log, and it records a crash before the process dies.
//
// The program must not be able to notice the shim. The shim removes itself from the environment at once, so children do
// not inherit it, except from a shell or a tool that runs the real program (stacks/shim_passing.hpp). Its signal
// handler takes the place of SIG_DFL, and is reported as SIG_DFL. It holds no descriptor, starts no thread, and uses no
// C++ runtime.
#include <alloca.h>
#include <dlfcn.h>
#include <pthread.h>
#include <spawn.h>
#include <stdio_ext.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>

#include <atomic>
#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <ctime>
#include <tuple>

#include "stacks/crash_record.hpp"
#include "stacks/shim_passing.hpp"

#define DDL_EXPORT extern "C" __attribute__((visibility("default")))

namespace ddl::stacks {
namespace {

using Handler = void (*)(int);
using SignalAction = struct sigaction;

constexpr std::string_view kPreload = "LD_PRELOAD=";

struct Shim {
    pid_t pid = 0;  // the process whose crashes are caught, or 0 if none are
    std::array<char, 64> record_path{};
    ino_t record_inode = 0;
    timespec started_at{};
    long agent = 0;  // This is the agent's pid, or 0 if no agent has loaded the shim.
    long record = -1;
    ShimCarrier carrier;
    const char* path = nullptr;
    std::atomic<bool> is_crashing = false;
    std::atomic<bool> has_succeeded = false;  // the main thread is in exit() with code 0
    FILE* out = nullptr;                      // the stdout stream with which the program started
    ino_t log_inode = 0;
    pid_t owner = 0;                                // only this pid may change stdout; a vfork child may not
    std::atomic<bool> is_buffering_chosen = false;  // the program has called setvbuf() on stdout
};
constinit Shim shim;

// Returns the original function `name` that the shim's function `Ours` replaces. It is looked up on first use, because
// the constructors of other libraries may call our functions before our own constructor has run.
template <auto Ours>
auto next(const char* name) {
    static std::atomic<void*> function;
    if (function == nullptr) {
        function = ::dlsym(RTLD_NEXT, name);
    }
    return reinterpret_cast<decltype(Ours)>(function.load());
}

int real_sigaction(int number, const SignalAction* action, SignalAction* old) {
    return next<&::sigaction>("sigaction")(number, action, old);
}

// ---- crashes ----------------------------------------------------------------------------------------------------

// Whether the process only passes on the death of its child. perf, strace and timeout then send themselves the signal
// that has killed the child, and the child's record must stay.
bool repeats_recorded_crash(const siginfo_t& signal, const timespec& recorded_at) {
    CrashRecord record;
    const int file = ::open(shim.record_path.data(), O_RDONLY | O_CLOEXEC);
    return signal.si_code <= 0 && signal.si_pid == shim.pid && shim_detail::read_at(file, 0, record) &&
           record.signal == signal.si_signo &&
           std::tie(recorded_at.tv_sec, recorded_at.tv_nsec) >=
               std::tie(shim.started_at.tv_sec, shim.started_at.tv_nsec);
}

// Writes the crash record into the agent's file. The inode is checked first, because the agent may have closed that
// descriptor and reused its number for another file.
void record_crash(pid_t thread, const siginfo_t& signal, const ucontext_t& context) {
    struct stat info {};
    if (::stat(shim.record_path.data(), &info) != 0 || info.st_ino != shim.record_inode ||
        repeats_recorded_crash(signal, info.st_mtim)) {
        return;
    }
    const int file = ::open(shim.record_path.data(), O_WRONLY | O_TRUNC | O_CLOEXEC);
    if (file >= 0) {
        write_crash_record(
            file, {shim.pid, thread, registers_of(context.uc_mcontext), signal.si_signo, shim.has_succeeded ? 1 : 0},
            ::open("/proc/thread-self/maps", O_RDONLY | O_CLOEXEC), [file](std::uint64_t page) {
                return ::syscall(SYS_write, file, page, kCrashPageBytes) == kCrashPageBytes;
            });
    }
}

// Blocks forever if another thread has crashed and is about to end the process. This also runs as a destructor, so that
// an exit() cannot end the process before the crash does.
__attribute__((destructor)) void wait_for_crash() {
    while (shim.is_crashing && ::getpid() == shim.pid) {
        ::sleep(1);
    }
}

// Returns the context of the original crash. A handler of the program may have run on the signal stack and raised the
// signal again. The context that matters is then the one that this handler interrupted, which the kernel has saved at
// the top of the signal stack.
const ucontext_t& first_context(const ucontext_t& ours, const siginfo_t& info) {
    const stack_t& stack = ours.uc_stack;
    const char* const bottom = static_cast<const char*>(stack.ss_sp);
    const auto start = reinterpret_cast<std::uintptr_t>(bottom);
    const std::size_t used = registers_of(ours.uc_mcontext).values[Registers::kStackPointer] - start;
    // The kernel aligns a context's address, whereas the program's signal stack may begin anywhere.
    const std::size_t top = ((start + stack.ss_size - offsetof(ucontext_t, uc_sigmask)) & -alignof(ucontext_t)) - start;
    for (std::size_t at = top; info.si_code <= 0 && used < at && at < stack.ss_size; at -= alignof(ucontext_t)) {
        const auto& found = *reinterpret_cast<const ucontext_t*>(bottom + at);
        if (found.uc_stack.ss_sp == stack.ss_sp && found.uc_stack.ss_size == stack.ss_size) {
            return found;
        }
    }
    return ours;
}

// Handles a crash signal: records the crash, restores the default action, and sends the signal again. The signal
// arrives when this handler returns, so a core dump shows the registers and fault address of the original crash.
void on_crash(int number, siginfo_t* info, void* context) {
    const auto thread = static_cast<pid_t>(::syscall(SYS_gettid));
    if (::getpid() == shim.pid) {
        // Disable cancellation, because a pending cancellation would take effect in open() and end only this thread.
        ::pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, nullptr);
        if (shim.is_crashing.exchange(true)) {
            wait_for_crash();
        }
        record_crash(thread, *info, first_context(*static_cast<ucontext_t*>(context), *info));
    }
    const SignalAction standard{};
    real_sigaction(number, &standard, nullptr);
    ::sigdelset(&static_cast<ucontext_t*>(context)->uc_sigmask, number);
    if (::syscall(SYS_rt_tgsigqueueinfo, ::getpid(), thread, number, info) != 0) {
        ::raise(number);
    }
}

bool is_ours(Handler handler) {
    return reinterpret_cast<std::uintptr_t>(handler) == reinterpret_cast<std::uintptr_t>(&on_crash);
}

void catch_if_default(int number) {
    SignalAction action{};
    if (shim.pid != 0 && std::ranges::count(kCrashSignals, number) > 0 &&
        real_sigaction(number, nullptr, &action) == 0 && action.sa_handler == SIG_DFL) {
        action.sa_sigaction = on_crash;
        action.sa_flags = SA_SIGINFO | SA_ONSTACK;
        ::sigfillset(&action.sa_mask);
        real_sigaction(number, &action, nullptr);
    }
}

int real_sigaltstack(const stack_t* stack, stack_t* old) {
    return next<&::sigaltstack>("sigaltstack")(stack, old);
}

// Gives the main thread an alternate signal stack, so that a stack overflow can be recorded. The program's own
// SA_ONSTACK handlers will run on it too, so it is as large as the normal stack that they would have had. Other threads
// get none, because that would require replacing pthread_create().
void add_signal_stack() {
    constexpr rlim_t kMinBytes = 1U << 20U;
    constexpr rlim_t kMaxBytes = 64U << 20U;
    rlimit limit{};
    ::getrlimit(RLIMIT_STACK, &limit);
    stack_t stack{};
    if (real_sigaltstack(nullptr, &stack) == 0 && (stack.ss_flags & SS_DISABLE) != 0) {
        const std::size_t size = std::clamp(limit.rlim_cur, kMinBytes, kMaxBytes);
        stack = {::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0), 0,
                 size};
        if (stack.ss_sp != MAP_FAILED && ::mprotect(stack.ss_sp, 1, PROT_NONE) == 0) {
            real_sigaltstack(&stack, nullptr);
        }
    }
}

// Arranges to learn the exit code before any exit handler or static destructor of the program can crash. The handler
// that was registered last runs first. exit() destroys the calling thread's thread-local objects before it runs any
// handler, so ours is registered from such a destructor.
void watch_exit_code() {
    using AtThreadExit = int (*)(void (*)(void*), void*, void*);
    const auto register_handler = [](void* /*context*/) {
        ::on_exit([](int code, void* /*context*/) { shim.has_succeeded = code == 0; }, nullptr);
    };
    if (const auto at_thread_exit = reinterpret_cast<AtThreadExit>(::dlsym(RTLD_NEXT, "__cxa_thread_atexit_impl"))) {
        at_thread_exit(register_handler, nullptr, &shim);
    }
}

void stop_catching() {
    shim.pid = 0;
    for (const int number : kCrashSignals) {
        if (SignalAction action{}; real_sigaction(number, nullptr, &action) == 0 && is_ours(action.sa_handler)) {
            action = {};
            real_sigaction(number, &action, nullptr);
        }
    }
}

Handler set_handler(Handler (*real)(int, Handler), int number, Handler handler) {
    const Handler old = real(number, handler);
    catch_if_default(number);
    return is_ours(old) ? SIG_DFL : old;
}

// ---- stdout -----------------------------------------------------------------------------------------------------

bool leads_to_log() {
    struct stat out {};
    return ::fstat(STDOUT_FILENO, &out) == 0 && out.st_ino == shim.log_inode;
}

// Makes stdout line-buffered if it goes to the agent's log, and fully buffered if it was redirected to something other
// than a terminal. This sets glibc's flag directly, because it runs inside dup2(), which may be called in a signal
// handler, where setvbuf() could wait for a lock or allocate. freopen() needs no help, because it resets the flag.
void follow_stdout() {
    constexpr int kLineBuffered = 0x200;  // _IO_LINE_BUF
    constexpr int kWriting = 0x800;       // _IO_CURRENTLY_PUTTING
    FILE* const out = shim.out;
    if (out == nullptr || shim.is_buffering_chosen || ::getpid() != shim.owner || ::ftrylockfile(out) != 0) {
        return;
    }
    const int error = errno;
    if (::fileno(out) == STDOUT_FILENO && ::__fbufsize(out) != 1) {
        if (leads_to_log()) {
            out->_flags |= kLineBuffered;
            out->_IO_write_end = out->_IO_write_ptr;  // this makes putc() check for newlines
        } else if (::isatty(STDOUT_FILENO) == 0) {
            out->_flags &= ~kLineBuffered;
            if ((out->_flags & kWriting) != 0 && out->_mode <= 0) {  // a wide stream has another buffer
                out->_IO_write_end = out->_IO_buf_end;
            }
        }
    }
    errno = error;
    ::funlockfile(out);
}

void begin_to_follow_stdout() {
    if (shim.log_inode == 0 || shim.is_buffering_chosen) {
        return;
    }
    shim.out = stdout;
    shim.owner = ::getpid();
    ::pthread_atfork(nullptr, nullptr, [] { shim.owner = ::getpid(); });
    if (leads_to_log()) {
        follow_stdout();
        std::fflush(stdout);  // a library's constructor may have printed
    }
}

int after_duplication(int descriptor) {
    if (descriptor == STDOUT_FILENO) {
        follow_stdout();
    }
    return descriptor;
}

// ---- the environment --------------------------------------------------------------------------------------------

// Returns the entry that begins with `prefix`, or the terminating null entry. This avoids getenv() and unsetenv(),
// because a shell such as bash replaces them with its own.
char** find_variable(char** environment, std::string_view prefix) {
    while (*environment != nullptr && !std::string_view(*environment).starts_with(prefix)) {
        ++environment;
    }
    return environment;
}

// Some programs look for the auxiliary vector behind the end of the environment, so that end stays in place if the
// environment is still the kernel's. The entries before `entry` then move up. Code that finds the environment behind
// argv sees its first entry twice.
void remove_variable(char** entry, bool is_from_kernel) {
    if (is_from_kernel) {
        std::copy_backward(environ, entry, entry + 1);
        environ[0] = environ[1] != nullptr ? environ[1] : const_cast<char*>("");
        ++environ;
        return;
    }
    for (; *entry != nullptr; ++entry) {
        entry[0] = entry[1];
    }
}

// Removes the shim from LD_PRELOAD, where it is the last entry.
void leave_preload_list(bool is_from_kernel) {
    char** const entry = find_variable(environ, kPreload);
    if (*entry == nullptr || !std::string_view(*entry).ends_with(shim.path)) {
        return;
    }
    const std::size_t others = std::strlen(*entry) - std::strlen(shim.path);
    if (others == kPreload.size()) {
        remove_variable(entry, is_from_kernel);
    } else if (char* const shorter = ::strndup(*entry, others - 1)) {
        *entry = shorter;
    }
}

// Returns the inode of the stdout that leads to the log, for a program that is about to be executed. A tool's helper
// may have put a pipe in between, as nsys does to copy the program's output into its report.
ino_t log_inode_behind_helper() {
    std::array<char, 32> tools_stdout{};
    std::snprintf(tools_stdout.data(), tools_stdout.size(), "/proc/%d/fd/1", shim.carrier.tool);
    struct stat tools {};
    struct stat own {};
    const bool is_relayed = shim.carrier.is_helper && ::fstat(STDOUT_FILENO, &own) == 0 && S_ISFIFO(own.st_mode) &&
                            ::stat(tools_stdout.data(), &tools) == 0 && tools.st_ino == shim.log_inode &&
                            !is_shell(program_invocation_short_name);
    return is_relayed ? own.st_ino : shim.log_inode;
}

// Calls `exec` with the environment for `program`, to which the shim is added if the program is to get it. `name_rule`
// says whether a name without a slash is looked up in PATH.
int exec_with_shim(const char* program, NameRule name_rule, char* const* arguments, char* const* environment,
                   const auto& exec) {
    if (shim.agent == 0 || environment == nullptr || environ == nullptr) {
        return exec(environment);
    }
    const char* const path = *find_variable(environ, "PATH=");
    const char* const folders = path == nullptr ? nullptr : std::strchr(path, '=') + 1;
    const ShimRole role = role_of(program, name_rule, arguments, folders, shim.carrier);
    if (role == ShimRole::kNone || ::access(shim.path, R_OK) != 0) {
        return exec(environment);
    }
    const bool is_helper = role == ShimRole::kHelper;
    std::array<char, 128> variable{};
    std::snprintf(variable.data(), variable.size(), "%s=%ld %ld %lu %lu %d", kShimVariable, shim.agent,
                  role == ShimRole::kEmulated ? -1 : shim.record, shim.record_inode,
                  is_helper ? shim.log_inode : log_inode_behind_helper(), is_helper ? shim.carrier.tool : 0);
    std::size_t count = 0;
    while (environment[count] != nullptr) {
        ++count;
    }
    auto** const copy = static_cast<char**>(alloca((count + 3) * sizeof(char*)));
    std::fill_n(std::copy_n(environment, count, copy + 1), 2, nullptr);
    copy[0] = variable.data();
    char** const entry = find_variable(copy, kPreload);
    const char* const others = *entry == nullptr ? kPreload.data() : *entry;
    const std::size_t size = std::strlen(others) + std::strlen(shim.path) + 2;
    auto* const list = static_cast<char*>(alloca(size));
    std::snprintf(list, size, "%s%s%s", others, *entry == nullptr ? "" : ":", shim.path);
    *entry = list;
    return exec(copy);
}

__attribute__((constructor)) void start(int count, char** arguments) {
    char** const entry = find_variable(environ, kShimVariable);
    Dl_info self{};
    if (*entry == nullptr || ::dladdr(&shim, &self) == 0) {
        return;
    }
    const int error = errno;
    char* numbers = *entry + sizeof kShimVariable;
    shim.agent = std::strtol(numbers, &numbers, 10);
    shim.record = std::strtol(numbers, &numbers, 10);
    shim.record_inode = std::strtoul(numbers, &numbers, 10);
    shim.log_inode = std::strtoul(numbers, &numbers, 10);
    const auto tool = static_cast<pid_t>(std::strtol(numbers, &numbers, 10));
    shim.carrier = {tool != 0 ? tool : ::getpid(), tool != 0, arguments, root_folder()};
    shim.path = self.dli_fname;
    const bool is_from_kernel = environ == arguments + count + 1;
    remove_variable(entry, is_from_kernel);
    leave_preload_list(is_from_kernel);

    // These functions are looked up now, because dlsym() is unsafe after a vfork and in a signal handler.
    next<&::dup2>("dup2");
    next<&::dup3>("dup3");
    next<&::execve>("execve");
    next<&::execvpe>("execvpe");
    if (!shim.carrier.is_helper && *find_variable(environ, "_STDBUF_O=") == nullptr) {
        begin_to_follow_stdout();
    }
    if (!shim.carrier.is_helper && shim.record >= 0) {
        ::clock_gettime(CLOCK_REALTIME_COARSE, &shim.started_at);  // This is the clock of the files' times.
        std::snprintf(shim.record_path.data(), shim.record_path.size(), "/proc/%ld/fd/%ld", shim.agent, shim.record);
        shim.pid = ::getpid();
        add_signal_stack();
        watch_exit_code();
        std::ranges::for_each(kCrashSignals, catch_if_default);
    }
    // Let the agent's descendants trace this process. Yama allows only ancestors, and the stack reader is not one.
    ::prctl(PR_SET_PTRACER, shim.agent);
    errno = error;
}

}  // namespace

DDL_EXPORT int sigaction(int number, const SignalAction* action, SignalAction* old) noexcept {
    const int result = real_sigaction(number, action, old);
    if (result == 0 && old != nullptr && is_ours(old->sa_handler)) {
        *old = {};
    }
    if (result == 0 && action != nullptr) {
        catch_if_default(number);
    }
    return result;
}

// Stops catching crashes if the program installs a small signal stack. If a handler of the program aborted, our handler
// would run below it on the same stack, and overflow it.
DDL_EXPORT int sigaltstack(const stack_t* stack, stack_t* old) noexcept {
    constexpr std::size_t kBytesForTwoHandlers = 32U << 10U;
    const int result = real_sigaltstack(stack, old);
    if (result == 0 && stack != nullptr && (stack->ss_flags & SS_DISABLE) == 0 &&
        stack->ss_size < kBytesForTwoHandlers) {
        stop_catching();
    }
    return result;
}

DDL_EXPORT Handler signal(int number, Handler handler) noexcept {
    return set_handler(next<&::signal>("signal"), number, handler);
}

DDL_EXPORT Handler sysv_signal(int number, Handler handler) noexcept {
    return set_handler(next<&::sysv_signal>("sysv_signal"), number, handler);
}

// In a program that is compiled as strict ISO C, glibc redirects signal() to this function.
DDL_EXPORT Handler __sysv_signal(int number, Handler handler) noexcept {  // NOLINT(bugprone-reserved-identifier)
    return sysv_signal(number, handler);
}

DDL_EXPORT int dup2(int from, int to) noexcept {
    return after_duplication(next<&::dup2>("dup2")(from, to));
}

DDL_EXPORT int dup3(int from, int to, int flags) noexcept {
    return after_duplication(next<&::dup3>("dup3")(from, to, flags));
}

DDL_EXPORT int setvbuf(FILE* stream, char* buffer, int mode, std::size_t size) noexcept {
    if (stream == stdout) {
        shim.is_buffering_chosen = true;
    }
    return next<&::setvbuf>("setvbuf")(stream, buffer, mode, size);
}

DDL_EXPORT void setlinebuf(FILE* stream) noexcept {
    setvbuf(stream, nullptr, _IOLBF, 0);
}

DDL_EXPORT int execve(const char* path, char* const* arguments, char* const* environment) noexcept {
    return exec_with_shim(path, NameRule::kAsPath, arguments, environment,
                          [=](char* const* given) { return next<&::execve>("execve")(path, arguments, given); });
}

DDL_EXPORT int execvpe(const char* name, char* const* arguments, char* const* environment) noexcept {
    return exec_with_shim(name, NameRule::kSearch, arguments, environment,
                          [=](char* const* given) { return next<&::execvpe>("execvpe")(name, arguments, given); });
}

DDL_EXPORT int execv(const char* path, char* const* arguments) noexcept {
    return execve(path, arguments, environ);
}

DDL_EXPORT int execvp(const char* name, char* const* arguments) noexcept {
    return execvpe(name, arguments, environ);
}

DDL_EXPORT int posix_spawn(pid_t* pid, const char* path, const posix_spawn_file_actions_t* actions,
                           const posix_spawnattr_t* attributes, char* const* arguments, char* const* environment) {
    return exec_with_shim(path, NameRule::kAsPath, arguments, environment, [=](char* const* given) {
        return next<&::posix_spawn>("posix_spawn")(pid, path, actions, attributes, arguments, given);
    });
}

DDL_EXPORT int posix_spawnp(pid_t* pid, const char* name, const posix_spawn_file_actions_t* actions,
                            const posix_spawnattr_t* attributes, char* const* arguments, char* const* environment) {
    return exec_with_shim(name, NameRule::kSearch, arguments, environment, [=](char* const* given) {
        return next<&::posix_spawnp>("posix_spawnp")(pid, name, actions, attributes, arguments, given);
    });
}

}  // namespace ddl::stacks
