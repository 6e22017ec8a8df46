/* profiler HOW PROGRAM...: runs a program in one of the ways in which profilers do, and ends as the program has ended.
 *
 *   fork    as perf record and strace do
 *   hide    like fork, but always exits with 0, as perf stat does
 *   helper  through another process of its own that is told the program in a variable and relays its stdout, as nsys
 *   own     runs grep on its own memory map instead, as a training runs a program that its arguments do not name */
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

extern char** environ;

static void relay(void) {
    int ends[2];
    if (pipe(ends) == 0 && fork() == 0) {
        dup2(ends[1], STDOUT_FILENO);
        execvp(getenv("PROGRAM"), (char*[]){getenv("PROGRAM"), getenv("ARGUMENT"), NULL});
        _exit(127);
    }
    close(ends[1]);
    char byte;
    while (read(ends[0], &byte, 1) == 1 && write(STDOUT_FILENO, &byte, 1) == 1) {
    }
}

int main(int count, char** words) {
    pid_t child;
    if (count == 1) {
        relay();
    } else if (strcmp(words[1], "helper") == 0) {
        setenv("PROGRAM", words[2], 1);
        setenv("ARGUMENT", words[3], 1);
        posix_spawn(&child, words[0], NULL, NULL, (char*[]){words[0], NULL}, environ);
    } else if (strcmp(words[1], "own") == 0) {
        posix_spawnp(&child, "grep", NULL, NULL, (char*[]){"grep", "-c", "shim", "/proc/self/maps", NULL}, environ);
    } else if (fork() == 0) {
        execv(words[2], words + 2);
        _exit(127);
    }
    int status = 0;
    wait(&status);
    if (count > 1 && strcmp(words[1], "hide") == 0) {
        return 0;
    }
    if (WIFSIGNALED(status)) {
        raise(WTERMSIG(status));
    }
    return WEXITSTATUS(status);
}
