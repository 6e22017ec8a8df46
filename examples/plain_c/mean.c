/* Broadcasts a seed and averages a loss over the ranks, without NCCL or MPI. */
#include <ddlaunch/collectives.h>
#include <stdio.h>

int main(void) {
    ddl_world world;
    ddl_exit_on_error(ddl_world_from_environment(&world, NULL, 0));

    int seed = world.rank == 0 ? 42 : 0;
    ddl_exit_on_error(ddl_broadcast(&seed, sizeof seed, 0, DDL_DEFAULT));

    float loss = (float)world.rank;
    ddl_exit_on_error(ddl_all_reduce(&loss, &loss, 1, DDL_FLOAT, DDL_SUM, DDL_DEFAULT));
    printf("rank %d: seed %d, mean loss %.1f\n", world.rank, seed, loss / world.world_size);
    return 0;
}
