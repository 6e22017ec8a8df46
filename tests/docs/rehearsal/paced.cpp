// A library for LD_PRELOAD that paces an example in C or C++, as paced.py does for one in Python.
// It holds the example after its second step until the test has asked for a restart.
// The steps after that are slow, so that the request arrives before the example ends.
#include <ddlaunch/training.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <unistd.h>

namespace {

const bool is_first_round = access("asked", F_OK) != 0;

void pace(int call) {
    if (!is_first_round) {
        return;
    }
    if (call == 2) {
        close(creat("held", 0600));
        while (access("asked", F_OK) != 0) {
            usleep(10'000);
        }
    }
    usleep(100'000);
}

}  // namespace

ddl_status ddl_training_step_done(ddl_training* training) {
    static int calls = 0;
    const auto original = reinterpret_cast<ddl_status (*)(ddl_training*)>(dlsym(RTLD_NEXT, "ddl_training_step_done"));
    const ddl_status status = original(training);
    pace(++calls);
    return status;
}

// This is ddlaunch::Training::step_done().
extern "C" void _ZN8ddlaunch8Training9step_doneEv(void* training) {
    static int calls = 0;
    reinterpret_cast<void (*)(void*)>(dlsym(RTLD_NEXT, __func__))(training);
    pace(++calls);
}
