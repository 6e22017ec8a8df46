/* Adds up the numbers from 1 to 1000. Rank 1 crashes once, and the other ranks keep their processes.
 *
 *   ddlaunch --nproc-per-node=3 --max-restarts=1 ./sum */
#include <ddlaunch/collectives.h>
#include <stdio.h>
#include <stdlib.h>

static int add_up(ddl_round* round, void* context) {
    int* rounds = context; /* survives restarts */
    const ddl_world* world = ddl_round_world(round);
    int64_t share = 0, total = 0;

    ++*rounds;
    if (ddl_barrier(60000) != DDL_OK) {
        return ddl_round_failed(round, ddl_last_error(), 0);
    }
    if (world->rank == 1 && world->restart_count == 0) {
        exit(3);
    }

    ddl_section_enter("add", 30000);
    for (int number = 1 + world->rank; number <= 1000; number += world->world_size) {
        share += number;
    }
    ddl_section_leave();

    if (ddl_all_reduce(&share, &total, 1, DDL_INT64, DDL_SUM, 60000) != DDL_OK) {
        return ddl_round_failed(round, ddl_last_error(), 0);
    }
    printf("rank %d: total %lld, rounds in this process: %d\n", world->rank, (long long)total, *rounds);
    return 0;
}

int main(void) {
    int rounds = 0;
    char why[512];
    if (ddl_run_elastic(add_up, &rounds, why, sizeof why) != DDL_OK) {
        ddl_report_error(why, NULL);
        return 1;
    }
    return 0;
}
