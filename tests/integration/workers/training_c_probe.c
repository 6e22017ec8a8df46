/* <ddlaunch/training.h> from C. It adds to its columns of a 2 x 6 matrix up to the given step, checks them, and
 * prints its first step. It then fails with 3, so that its snapshots stay. */
#include <ddlaunch/collectives.h>
#include <ddlaunch/training.h>
#include <stdio.h>
#include <stdlib.h>

#define CHECK(condition) check(condition, #condition)

static void check(int holds, const char* condition) {
    if (!holds) {
        fprintf(stderr, "not true: %s; %s\n", condition, ddl_last_error());
        abort();
    }
}

static int save_number(void* number, FILE* file) {
    return fprintf(file, "%d", *(int*)number) < 0;
}

static int load_number(void* number, FILE* file) {
    return fscanf(file, "%d", (int*)number) != 1;
}

static int fail_to_save(void* number, FILE* file) {
    return !save_number(number, file);
}

static void check_refusals(const ddl_world* world) {
    float value = 0;
    int number = 0;
    ddl_training* training = NULL;
    const ddl_named_state wrong[] = {ddl_own(NULL, &value, "F32", 1),
                                     ddl_own("w", &value, NULL, 1),
                                     ddl_shard("w", &value, "F32", 1, 4, 4),
                                     ddl_allocated(DDL_STATE_OWN, "w", &training, "F32", NULL),
                                     ddl_save_and_load(DDL_STATE_OWN, "w", &number, save_number, NULL),
                                     ddl_save_and_load(DDL_STATE_OWN, "w", &number, fail_to_save, load_number),
                                     ddl_save_and_load(DDL_STATE_SHARD, "w", &number, save_number, load_number),
                                     {.name = "w", .data = &value, .type = "F32"},
                                     {.name = "w", .type = "F32", .kind = DDL_STATE_OWN, .dimensions = 9}};
    for (size_t index = 0; index < sizeof wrong / sizeof wrong[0]; ++index) {
        CHECK(ddl_world_open_training(world, "snapshots", &wrong[index], 1, NULL, &training) == DDL_INVALID);
    }
    CHECK(ddl_open_training("snapshots", NULL, 1, NULL, &training) == DDL_INVALID);
    CHECK(ddl_training_step_done(training) == DDL_INVALID && ddl_training_step(training) == 0);
    CHECK(!ddl_training_resumed(training) && !ddl_training_finished(training));
    ddl_training_close(training);
}

static int train(ddl_round* round, void* steps) {
    const ddl_world* world = ddl_round_world(round);
    const uint64_t columns = 6 / (uint64_t)world->world_size;
    const uint64_t first = columns * (uint64_t)world->rank;
    uint64_t buffers[2][12] = {{0}};
    uint64_t* matrix = buffers[0];
    uint64_t own_steps = 0;
    int hundreds = 0;
    uint64_t* history = NULL;
    size_t length = 0;
    const ddl_named_state state[] = {{"matrix", matrix, "U64", DDL_STATE_SHARD, 2, {2, columns}, {2, 6}, {0, first}},
                                     ddl_own("own_steps", &own_steps, "U64", 1),
                                     ddl_save_and_load(DDL_STATE_OWN, "hundreds", &hundreds, save_number, load_number),
                                     ddl_allocated(DDL_STATE_REPLICATED, "history", &history, "U64", &length)};
    const ddl_training_options options = {.identity = "columns", .overlap = 1};
    ddl_training* training;
    check_refusals(world);
    CHECK(ddl_round_open_training(round, "snapshots", state, 4, &options, &training) == DDL_OK);
    printf("%d begins at %d after %d\n", world->rank, (int)ddl_training_step(training), (int)own_steps);
    fflush(stdout);
    const int follows_a_launch = ddl_training_step(training) > 0;
    CHECK(ddl_training_resumed(training) == follows_a_launch && ddl_training_finished(training) == follows_a_launch);
    while (ddl_training_step(training) < *(uint64_t*)steps) {
        uint64_t* next = buffers[matrix == buffers[0]];
        CHECK(ddl_training_observe(training, "matrix", matrix, sizeof buffers[0]) == DDL_OK);
        CHECK(ddl_training_wait_copied(training) == DDL_OK);
        for (uint64_t index = 0; index < 2 * columns; ++index) {
            const uint64_t place = index / columns * 6 + first + index % columns;
            CHECK(matrix[index] == place * ddl_training_step(training));
            next[index] = matrix[index] + place;
        }
        matrix = next;
        CHECK(hundreds == 100 * (int)own_steps && length == ddl_training_step(training));
        CHECK(length == 0 || history[length - 1] == length);
        free(history);
        history = calloc(++length, sizeof *history);
        history[length - 1] = length;
        hundreds += 100;
        ++own_steps;
        CHECK(ddl_training_set_data(training, "matrix", matrix) == DDL_OK);
        CHECK(ddl_training_step_done(training) == DDL_OK);
        CHECK(ddl_training_resumed(training) == follows_a_launch && !ddl_training_finished(training));
    }
    CHECK(ddl_training_set_data(training, "unknown", matrix) == DDL_INVALID);
    CHECK(ddl_training_finish(training) == DDL_OK && ddl_training_finished(training));
    CHECK(ddl_training_step_done(training) == DDL_INVALID);
    ddl_training_close(training);
    free(history);
    return ddl_barrier(DDL_DEFAULT) != DDL_OK;
}

int main(int argc, char** argv) {
    uint64_t steps = argc > 1 ? strtoull(argv[1], NULL, 10) : 0;
    ddl_exit_on_error(ddl_run_elastic(train, &steps, NULL, 0));
    return 3;
}
