// A program for srun that answers a signal: rank 0 saves for two seconds, and the other ranks exit with 99 at once.
//
//   advance_signal_probe SIGNAL CODE   rank 0 exits with CODE after its save; the CODE "crash" crashes instead of
//   saving
#define _DEFAULT_SOURCE
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static volatile sig_atomic_t is_asked;

static void note_signal(int number) {
    is_asked = number;
}

int main(int argc, char** argv) {
    const char* const rank = getenv("RANK") != NULL ? getenv("RANK") : getenv("SLURM_PROCID");
    if (argc != 3 || rank == NULL) {
        return 2;
    }
    const int crashes = strcmp(argv[2], "crash") == 0;
    signal(atoi(argv[1]), note_signal);
    puts("training");
    fflush(stdout);
    while (!is_asked || (crashes && atoi(rank) != 0)) {
        usleep(20000);
    }
    if (crashes) {
        raise(SIGSEGV);
    }
    if (atoi(rank) != 0) {
        return 99;
    }
    for (int part = 0; part < 20; ++part) {
        usleep(100000);
    }
    puts("saved");
    return atoi(argv[2]);
}
