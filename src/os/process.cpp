#include "os/process.hpp"

#include <fcntl.h>
#include <linux/mempolicy.h>
#include <sched.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <string_view>
#include <utility>

#include "base/text.hpp"
#include "os/kernel.hpp"
#include "os/own_program.hpp"

#ifdef __has_feature  // clang names its sanitizers only in this way
#define DDL_HAS_FEATURE(name) __has_feature(name)
#else
#define DDL_HAS_FEATURE(name) 0
#endif
#if defined(__SANITIZE_ADDRESS__) || DDL_HAS_FEATURE(address_sanitizer)
#include <sanitizer/asan_interface.h>
#endif

namespace ddl::os {
namespace {

// The child borrows the parent's memory until it execs (as vfork and posix_spawn do): no page table is copied, which
// is most of a fork's cost. It runs on a stack of its own, with all signals blocked, and touches nothing but Launch.
//
// ThreadSanitizer cannot bear that. It keeps signal handlers in a table in that memory, so the child's reset_signals()
// would remove the parent's handlers. With it the child gets a copy.
#if defined(__SANITIZE_THREAD__) || DDL_HAS_FEATURE(thread_sanitizer)
constexpr int kMemory = 0;
#else
constexpr int kMemory = CLONE_VM;
#endif
constexpr std::size_t kStackBytes = 64 * 1024;

enum class Stage : int {
    kUnborn,
    kNone,
    kParentGone,
    kSession,
    kAffinity,
    kMemoryPolicy,
    kStandardIn,
    kStandardOut,
    kStandardErr,
    kPassed,
    kExec
};

// Lives in memory that parent and child share in either case.
struct Outcome {
    Stage stage;
    int error;
    pid_t member;  // the program's pid if leader_main() has started it
};

// All that the child needs, made before the clone: it must not allocate.
struct Launch {
    const char* path = nullptr;
    char* const* arguments = nullptr;
    char* const* environment = nullptr;
    std::array<int, 3> streams{};  // -1: as inherited
    int passed = -1;
    bool own_session = true;
    bool leads_session = true;
    bool keeps_terminal = false;
    pid_t group = 0;  // the group to join unless `own_session`; 0: a new one
    bool outlives_us = false;
    int cgroup = -1;
    const rlim_t* descriptor_limit = nullptr;
    const cpu_set_t* cpus = nullptr;
    std::size_t cpu_bytes = 0;
    int memory_mode = MPOL_DEFAULT;  // nothing to do
    const unsigned long* memory_nodes = nullptr;
    unsigned long memory_bits = 0;
    int tracer = -1;
    int tracer_tag = 0;
    pid_t parent = -1;
    Outcome* outcome = nullptr;
};

// The outcome, and below it the child's stack. Only a child with a copy of the memory needs a shared mapping, for
// which the kernel has to make a file.
class ChildArea {
public:
    explicit ChildArea(bool is_shared)
        : base_(::mmap(nullptr, kStackBytes, PROT_READ | PROT_WRITE,
                       (is_shared ? MAP_SHARED : MAP_PRIVATE) | MAP_ANONYMOUS, -1, 0)) {
    }
    ChildArea(const ChildArea&) = delete;
    ChildArea& operator=(const ChildArea&) = delete;
    ~ChildArea() {
        if (base_ != MAP_FAILED) {
#ifdef ASAN_UNPOISON_MEMORY_REGION
            // The child's functions never return, so their red zones would stay for the next mapping at this address.
            ASAN_UNPOISON_MEMORY_REGION(base_, kStackBytes);
#endif
            ::munmap(base_, kStackBytes);
        }
    }

    [[nodiscard]] bool ok() const {
        return base_ != MAP_FAILED;
    }
    [[nodiscard]] Outcome* outcome() const {
        return static_cast<Outcome*>(stack_top());
    }
    [[nodiscard]] void* stack_top() const {
        return static_cast<char*>(base_) + kStackBytes - 64;  // 64: room for the outcome, and the alignment of a stack
    }

private:
    void* base_;
};

[[noreturn]] void give_up(const Launch& launch, Stage stage) {
    launch.outcome->stage = stage;
    launch.outcome->error = errno;
    ::_exit(127);
}

// Who shares our terminal gets its signals as we do: what we were started to ignore, it ignores, too.
void reset_signals(bool shares_terminal) {
    struct sigaction standard {};
    standard.sa_handler = SIG_DFL;
    for (int number = 1; number < SIGRTMIN; ++number) {  // nobody ignores those from there on
        if (shares_terminal && (number == SIGINT || number == SIGQUIT || number == SIGHUP)) {
            continue;
        }
        struct sigaction present {};
        if (::sigaction(number, nullptr, &present) == 0 && present.sa_handler != SIG_DFL) {
            ::sigaction(number, &standard, nullptr);
        }
    }
}

void place_streams(const Launch& launch) {
    std::array<int, 3> sources = launch.streams;
    constexpr std::array<Stage, 3> kStages{Stage::kStandardIn, Stage::kStandardOut, Stage::kStandardErr};
    for (std::size_t i = 0; i < 3; ++i) {  // a source among 0..2 could be overwritten before its turn
        if (sources[i] >= 0 && sources[i] < 3) {
            sources[i] = ::fcntl(sources[i], F_DUPFD_CLOEXEC, 3);
            if (sources[i] < 0) {
                give_up(launch, kStages[i]);
            }
        }
    }
    for (std::size_t i = 0; i < 3; ++i) {
        if (sources[i] >= 0 && ::dup2(sources[i], static_cast<int>(i)) < 0) {
            give_up(launch, kStages[i]);
        }
    }
}

// Also closes all others above the standard streams.
void place_passed(const Launch& launch) {
    if (launch.passed < 0) {
        close_from(3);
        return;
    }
    if (::dup2(launch.passed, kPassedDescriptor) < 0 || ::fcntl(kPassedDescriptor, F_SETFD, 0) != 0) {
        give_up(launch, Stage::kPassed);
    }
    for (int fd = 3; fd < kPassedDescriptor; ++fd) {
        ::close(fd);
    }
    close_from(kPassedDescriptor + 1);
}

void place_memory(const Launch& launch) {
    if (launch.memory_mode != MPOL_DEFAULT &&
        ::syscall(SYS_set_mempolicy, launch.memory_mode, launch.memory_nodes, launch.memory_bits) != 0 &&
        launch.memory_mode == MPOL_BIND) {
        give_up(launch, Stage::kMemoryPolicy);
    }
}

// Under Yama only ancestors may trace a process, unless it names another one, whose descendants may then do so, too.
void admit_tracers(const Launch& launch) {
    ::prctl(PR_SET_PTRACER, launch.parent);
    TraceRequest request{::getpid(), launch.tracer_tag};
    if (launch.tracer >= 0 && ::send(launch.tracer, &request, sizeof request, MSG_NOSIGNAL) > 0) {
        ::recv(launch.tracer, &request, sizeof request, 0);
    }
}

// Runs in the child, on the stack of ChildArea.
int child_main(void* argument) {
    const Launch& launch = *static_cast<const Launch*>(argument);
    launch.outcome->stage = Stage::kNone;
    ::prctl(PR_SET_PDEATHSIG, launch.outlives_us ? 0 : SIGKILL);
    if (::getppid() != launch.parent) {  // it died before the line above took effect
        give_up(launch, Stage::kParentGone);
    }
    if (launch.own_session && launch.leads_session && ::setsid() < 0) {
        give_up(launch, Stage::kSession);
    }
    if (!launch.own_session) {
        ::setpgid(0, launch.group);  // if the group is gone, the child stays in ours
    }
    if (launch.cpus != nullptr && ::sched_setaffinity(0, launch.cpu_bytes, launch.cpus) != 0) {
        give_up(launch, Stage::kAffinity);
    }
    place_memory(launch);
    admit_tracers(launch);
    place_streams(launch);
    place_passed(launch);
    if (launch.descriptor_limit != nullptr) {  // not before: those that the agent has open may be more
        rlimit limit{};
        ::getrlimit(RLIMIT_NOFILE, &limit);
        limit.rlim_cur = *launch.descriptor_limit;
        ::setrlimit(RLIMIT_NOFILE, &limit);
    }
    reset_signals(launch.keeps_terminal);
    sigset_t none;
    sigemptyset(&none);
    ::sigprocmask(SIG_SETMASK, &none, nullptr);
    ::execve(launch.path, launch.arguments, launch.environment);
    give_up(launch, Stage::kExec);
}

// Makes a session, starts the program in it as another child of our parent, and exits. The program then leads
// neither a session nor a group, so it may call setsid() and setpgid().
int leader_main(void* argument) {
    const Launch& launch = *static_cast<const Launch*>(argument);
    void* const stack = reinterpret_cast<char*>(launch.outcome) - kStackBytes / 4;  // below this function's stack
    const int flags = kMemory | CLONE_VFORK | CLONE_PARENT | SIGCHLD;
    launch.outcome->member = ::setsid() < 0 ? -1 : ::clone(child_main, stack, flags, argument);
    if (launch.outcome->member < 0) {
        give_up(launch, Stage::kSession);
    }
    ::_exit(0);
}

std::vector<char*> pointers_to(const std::vector<std::string>& texts) {
    std::vector<char*> pointers;
    pointers.reserve(texts.size() + 1);
    for (const std::string& text : texts) {
        pointers.push_back(const_cast<char*>(text.c_str()));  // execve's signature predates const
    }
    pointers.push_back(nullptr);
    return pointers;
}

// A child that is this program again gets an argv[0] that says where the program was installed.
std::vector<char*> argument_pointers(const std::vector<std::string>& arguments) {
    std::vector<char*> pointers = pointers_to(arguments);
    if (arguments.front() == kRunningProgram) {
        static std::string own_name = name_for_own_child();
        pointers.front() = own_name.data();
    }
    return pointers;
}

std::string_view value_of(const std::vector<std::string>& environment, std::string_view name) {
    for (const std::string& entry : environment) {
        const std::string_view text = entry;
        if (text.size() > name.size() && text[name.size()] == '=' && text.substr(0, name.size()) == name) {
            return text.substr(name.size() + 1);
        }
    }
    return {};
}

bool is_program(const std::string& path) {
    struct stat info {};
    return ::stat(path.c_str(), &info) == 0 && S_ISREG(info.st_mode) && ::access(path.c_str(), X_OK) == 0;
}

std::expected<std::string, SpawnFailure> find_program(const SpawnRequest& request) {
    if (request.arguments.empty() || request.arguments[0].empty()) {
        return unexpected(SpawnFailure{"exec: no program given", EINVAL});
    }
    const std::string& name = request.arguments[0];
    if (name.find('/') != std::string::npos) {
        return name;
    }
    std::string_view path = value_of(request.environment, "PATH");
    if (path.empty()) {
        path = "/usr/local/bin:/usr/bin:/bin";
    }
    int error = ENOENT;
    for (const std::string_view directory : split(path, ':')) {
        std::string candidate = directory.empty() ? "./" + name : std::string(directory) + "/" + name;
        if (is_program(candidate)) {
            return candidate;
        }
        if (::access(candidate.c_str(), F_OK) == 0) {
            error = EACCES;
        }
    }
    return unexpected(SpawnFailure{"find " + name + " in PATH", error});
}

std::vector<unsigned long> bit_mask(const std::vector<int>& numbers) {
    constexpr int kBits = 8 * static_cast<int>(sizeof(unsigned long));
    std::vector<unsigned long> words;
    for (const int number : numbers) {
        const auto word = static_cast<std::size_t>(number / kBits);
        words.resize(std::max(words.size(), word + 1));
        words[word] |= 1UL << (number % kBits);
    }
    return words;
}

std::string stage_text(Stage stage, const std::string& name, const std::string& path, int error) {
    switch (stage) {
        case Stage::kSession:
            return "setsid";
        case Stage::kAffinity:
            return "bind to the given cpus";
        case Stage::kMemoryPolicy:
            return "bind memory to the given NUMA nodes";
        case Stage::kStandardIn:
            return "set up standard input";
        case Stage::kStandardOut:
            return "set up standard output";
        case Stage::kStandardErr:
            return "set up standard error";
        case Stage::kPassed:
            return "pass a descriptor";
        default:
            break;
    }
    if (error == ENOENT && ::access(path.c_str(), F_OK) == 0) {
        return "exec " + name + " (its #! interpreter or dynamic loader)";
    }
    return "exec " + name;
}

// Only clone3 knows cgroups. It returns in the child, so the child needs a copy of the memory; that copy is small.
// Fails where a sandbox forbids it or the group is gone; the worker is then born beside its agent.
pid_t clone_into_cgroup(Launch& launch, int& pidfd) {
    const pid_t pid = fork_into_cgroup(launch.cgroup, pidfd);
    if (pid == 0) {
        ::_exit(launch.leads_session ? child_main(&launch) : leader_main(&launch));
    }
    if (pid > 0 && launch.outcome->stage == Stage::kUnborn) {
        ::waitpid(pid, nullptr, 0);
        ::close(std::exchange(pidfd, -1));
        return -1;
    }
    return pid;
}

// Starts the child and waits until it has left this process's memory, by exec or by exit.
pid_t clone_and_wait(Launch& launch, const ChildArea& area, int& pidfd) {
    sigset_t all;
    sigset_t before;
    sigfillset(&all);
    ::pthread_sigmask(SIG_SETMASK, &all, &before);  // no handler of ours may run in the child
    pid_t pid = launch.cgroup < 0 ? -1 : clone_into_cgroup(launch, pidfd);
    if (pid < 0) {
        const int flags = kMemory | CLONE_VFORK | clone_pidfd_flag() | SIGCHLD;
        pid = ::clone(launch.leads_session ? child_main : leader_main, area.stack_top(), flags, &launch, &pidfd);
    }
    if (launch.outcome->member > 0) {  // `pid` and `pidfd` are those of the session's leader, which has exited
        ::waitpid(pid, nullptr, 0);
        pid = launch.outcome->member;
        ::close(std::exchange(pidfd, -1));
    }
    const int error = errno;
    ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
    errno = error;
    return pid;
}

unexpected<SpawnFailure> failure(std::string stage, int error) {
    return unexpected(SpawnFailure{std::move(stage), error});
}

}  // namespace

std::string SpawnFailure::text() const {
    std::string line = stage + ": " + std::strerror(error);
    if (error == ENOEXEC) {
        line += " (a script needs a #! line; a binary must be built for this machine)";
    }
    return line;
}

std::expected<Child, SpawnFailure> spawn(const SpawnRequest& request) {
    auto path = find_program(request);
    if (!path) {
        return unexpected(path.error());
    }
    Fd null_input;
    if (request.standard_in < 0) {
        null_input.reset(::open("/dev/null", O_RDONLY | O_CLOEXEC));
        if (!null_input) {
            return failure("open /dev/null", errno);
        }
    }
    const ChildArea area(kMemory != CLONE_VM || request.cgroup >= 0);
    if (!area.ok()) {
        return failure("map a stack", errno);
    }
    const std::vector<char*> arguments = argument_pointers(request.arguments);
    const std::vector<char*> environment = pointers_to(request.environment);
    const std::vector<unsigned long> mask = bit_mask(request.cpus);
    const std::vector<unsigned long> memory_nodes = bit_mask(request.memory.nodes);
    const rlim_t descriptor_limit = request.descriptor_limit.value_or(0);

    Launch launch;
    launch.path = path->c_str();
    launch.arguments = arguments.data();
    launch.environment = environment.data();
    launch.streams = {null_input ? null_input.get() : request.standard_in, request.standard_out, request.standard_err};
    launch.passed = request.passed;
    launch.cgroup = request.cgroup;
    launch.tracer = request.tracer;
    launch.tracer_tag = request.tracer_tag;
    launch.own_session = !request.terminal_group && !request.group_only;
    launch.leads_session = request.leads_session || !launch.own_session;
    launch.keeps_terminal = request.terminal_group.has_value();
    launch.group = request.terminal_group.value_or(0);
    launch.outlives_us = request.outlives_us;
    launch.descriptor_limit = request.descriptor_limit ? &descriptor_limit : nullptr;
    launch.cpus = mask.empty() ? nullptr : reinterpret_cast<const cpu_set_t*>(mask.data());
    launch.cpu_bytes = mask.size() * sizeof(unsigned long);
    if (request.memory.kind != MemoryPolicy::Kind::kInherited) {
        launch.memory_mode = request.memory.kind == MemoryPolicy::Kind::kBind ? MPOL_BIND : MPOL_PREFERRED;
        launch.memory_nodes = memory_nodes.data();
        launch.memory_bits = 8 * sizeof(unsigned long) * memory_nodes.size() + 1;  // the kernel counts one less
    }
    launch.parent = ::getpid();
    launch.outcome = area.outcome();

    int pidfd = -1;
    const pid_t pid = clone_and_wait(launch, area, pidfd);
    if (pid < 0) {
        return failure("clone", errno);
    }
    Child child{pid, Fd(pidfd)};
    const Outcome outcome = *area.outcome();
    if (outcome.stage != Stage::kNone && outcome.stage != Stage::kUnborn) {
        ::waitpid(pid, nullptr, 0);
        return failure(stage_text(outcome.stage, request.arguments[0], *path, outcome.error), outcome.error);
    }
    if (!child.pidfd) {
        child.pidfd = watch_child(pid);
    }
    if (!child.pidfd) {
        const int error = errno;
        ::kill(pid, SIGKILL);
        ::waitpid(pid, nullptr, 0);
        return failure("watch the process", error);
    }
    return child;
}

std::optional<std::size_t> raise_descriptor_limit() {
    rlimit limit{};
    if (::getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == limit.rlim_max) {
        return std::nullopt;
    }
    const rlim_t before = std::exchange(limit.rlim_cur, limit.rlim_max);
    return ::setrlimit(RLIMIT_NOFILE, &limit) == 0 ? std::optional<std::size_t>(before) : std::nullopt;
}

}  // namespace ddl::os
