// Pauses a forked Python so that its memory can be stored, and lets another Python continue from that memory.
//
// image.py is the only caller. Both processes must have started from the same executable and libraries without address
// randomisation, so that the C library, the main thread's control block and this library lie at the same addresses.
#define _GNU_SOURCE
#include <signal.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <ucontext.h>
#include <unistd.h>

enum { kSignals = 64, kSignalSetBytes = 8, kFailed = 125 };

// The kernel's form of struct sigaction. The C library's function would hide the signals that it uses itself.
struct Action {
    uintptr_t handler;
    uintptr_t rest[3];
};

// One system call with its arguments. image.py ends the list with a number of -1.
struct Call {
    long number;
    long arguments[6];
    long expected;  // the result that the call must have
};

// These three are part of the stored memory.
static ucontext_t paused;
static struct Action actions[kSignals + 1];
static volatile sig_atomic_t is_restored;

// The restored memory replaces this variable, so run_calls() copies it first.
static const struct Call* pending_calls;

static void restore_signal_handlers_and_tid(void) {
    for (int number = 1; number <= kSignals; ++number) {
        if (actions[number].handler > (uintptr_t)SIG_IGN) {
            syscall(SYS_rt_sigaction, number, &actions[number], nullptr, kSignalSetBytes);
        }
    }
    pid_t* thread_id = nullptr;  // The C library keeps a copy of the thread's id at this address.
    prctl(PR_GET_TID_ADDRESS, &thread_id);
    *thread_id = gettid();
}

// Forks a child that stops itself, and returns its pid. It returns 0 in each process that is restored from that child.
// Signals are then blocked.
pid_t fork_and_pause(void) {
    const pid_t child = fork();
    if (child != 0) {
        return child;
    }
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    for (int number = 1; number <= kSignals; ++number) {
        syscall(SYS_rt_sigaction, number, nullptr, &actions[number], kSignalSetBytes);
    }
    // The frames above this one do not change while the child is stopped.
    getcontext(&paused);
    if (!is_restored) {
        sigfillset(&paused.uc_sigmask);
        is_restored = 1;
        raise(SIGSTOP);
        _exit(kFailed);
    }
    restore_signal_handlers_and_tid();
    return 0;
}

// The calls replace all data of the process, including the tables through which this library finds functions. So this
// function runs on a stack of its own, and keeps what it needs in local variables.
static void run_calls(void) {
    long (*volatile const call_kernel)(long, ...) = syscall;
    for (const struct Call* volatile call = pending_calls; call->number != -1; ++call) {
        const long* const with = call->arguments;
        if (call_kernel(call->number, with[0], with[1], with[2], with[3], with[4], with[5]) != call->expected) {
            static const char kMessage[] = "warm start: the stored interpreter cannot be restored\n";
            call_kernel(SYS_write, STDERR_FILENO, kMessage, sizeof kMessage - 1);
            call_kernel(SYS_exit_group, kFailed);
        }
    }
    setcontext(&paused);
}

// Makes the calls on the given stack, and continues in fork_and_pause(). The caller must have blocked all signals.
void restore(const struct Call* calls, void* stack, size_t stack_bytes) {
    ucontext_t context;
    getcontext(&context);
    context.uc_stack = (stack_t){.ss_sp = stack, .ss_size = stack_bytes};
    makecontext(&context, run_calls, 0);
    pending_calls = calls;
    setcontext(&context);
}

// After gc.freeze(), the imports' objects outlive Python's exit, and nanobind's exit handler would list them as leaks.
// start.py registers these two handlers around those of the imports.
static int muted_stderr = -1;

void mute_stderr(void) {
    muted_stderr = dup(STDERR_FILENO);
    close(STDERR_FILENO);
}

void unmute_stderr(void) {
    dup2(muted_stderr, STDERR_FILENO);
}

// These are the numbers of the system calls, in the order in which image.py unpacks them.
const long kCallNumbers[] = {SYS_brk, SYS_mmap, SYS_mprotect, SYS_madvise, SYS_pread64, SYS_close};
