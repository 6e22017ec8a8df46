/* A library for LD_PRELOAD that makes the monotonic clock run 200 times as fast, so that 300 s pass in 1.5 s. */
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec* time) {
    const long result = syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && clock == CLOCK_MONOTONIC) {
        const long nanoseconds = time->tv_nsec * 200;
        time->tv_sec = time->tv_sec * 200 + nanoseconds / 1000000000;
        time->tv_nsec = nanoseconds % 1000000000;
    }
    return (int)result;
}
