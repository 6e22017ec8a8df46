/* before.c without MPI: three lines replace its bootstrap, and one replaces its MPI_Allreduce.
 *
 * <ddlaunch/collectives.h> lists the replacements for MPI's collectives. These replace other uses of MPI:
 *
 *   The local rank as a device number   ncclCommCuDevice(comm, &device)
 *   The ranks before NCCL starts        ddl_world_from_environment(&world, NULL, 0), which fills a ddl_world with rank,
 *                                       world_size, local_rank and local_world_size
 *   MPI_Abort                           exit(code); ddlaunch stops the other ranks
 *   MPI_Wtime                           clock_gettime or std::chrono
 *   MPI_Send, MPI_Recv, MPI_Scatter     ncclSend and ncclRecv */
#include <cuda_runtime.h>
#include <ddlaunch/collectives.h>
#include <ddlaunch/nccl.h>
#include <stdio.h>

int main(void) {
    int rank, size;
    ncclComm_t comm;
    ddl_exit_on_error(ddl_nccl_init(&comm, NULL));  // also selects this rank's GPU
    ncclCommUserRank(comm, &rank);
    ncclCommCount(comm, &size);

    float gradient = 1, loss = rank, *on_gpu;
    cudaMalloc((void**)&on_gpu, sizeof gradient);
    cudaMemcpy(on_gpu, &gradient, sizeof gradient, cudaMemcpyHostToDevice);
    ncclAllReduce(on_gpu, on_gpu, 1, ncclFloat, ncclSum, comm, 0);
    cudaMemcpy(&gradient, on_gpu, sizeof gradient, cudaMemcpyDeviceToHost);
    ddl_exit_on_error(ddl_all_reduce(&loss, &loss, 1, DDL_FLOAT, DDL_SUM, DDL_DEFAULT));
    printf("rank %d: gradient %g, mean loss %g\n", rank, gradient, loss / size);

    ncclCommDestroy(comm);
}
