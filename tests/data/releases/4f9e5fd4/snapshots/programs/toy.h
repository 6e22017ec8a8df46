/* What the programs with Training in C and C++ share. */
#pragma once

#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

enum { kSteps = 12 };

/* With STOP_IN_STEP, the program is slow enough for a snapshot before that step, and fails in that step. */
static inline void stop_if_asked(uint64_t step) {
    const char* text = getenv("STOP_IN_STEP");
    const uint64_t stop = text ? strtoull(text, NULL, 10) : 0;
    if (step + 1 == stop || step == stop) {
        sleep(3);
    }
    if (step == stop) {
        _exit(3);
    }
}
