/* A training in integers, with replicated, sharded and own state, and without an identity. */
#include <ddlaunch/training.h>
#include <stdio.h>

#include "toy.h"

enum { kElements = 4 };

static void check(ddl_status status) {
    if (status != DDL_OK) {
        fprintf(stderr, "%s\n", ddl_last_error());
        exit(1);
    }
}

int main(void) {
    ddl_world world;
    check(ddl_world_from_environment(&world, NULL, 0));
    const int count = kElements / world.world_size;
    const int first = world.rank * count;
    uint64_t replicated = 1;
    uint64_t own = world.rank;
    int32_t shard[kElements] = {0};
    const ddl_named_state state[] = {ddl_replicated("replicated", &replicated, "U64", 1),
                                     ddl_own("own", &own, "U64", 1),
                                     ddl_shard("shard", shard, "I32", count, kElements, first)};
    ddl_training* training = NULL;
    check(ddl_world_open_training(&world, "snapshots", state, 3, NULL, &training));
    for (uint64_t step = ddl_training_step(training) + 1; step <= kSteps; ++step) {
        check(ddl_training_observe(training, "own", &own, sizeof own));
        stop_if_asked(step);
        replicated = 3 * replicated + step;
        own = 5 * own + replicated;
        FILE* file = fopen("steps.txt", "a");
        fprintf(file, "%lu rank %d: %lu %lu\n", step, world.rank, own, replicated);
        for (int index = 0; index < count; ++index) {
            shard[index] = 2 * shard[index] + first + index + 1;
            fprintf(file, "%lu element %d: %d\n", step, first + index, shard[index]);
        }
        fclose(file);
        check(ddl_training_step_done(training));
    }
    check(ddl_training_finish(training));
    ddl_training_close(training);
    return 0;
}
