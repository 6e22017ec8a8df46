/* Uses MPI to start NCCL and to average a loss. train.c is the same program without MPI. */
#include <cuda_runtime.h>
#include <mpi.h>
#include <nccl.h>
#include <stdio.h>

int main(int argc, char** argv) {
    int rank, size, local_rank;
    MPI_Comm node;
    ncclUniqueId id;
    ncclComm_t comm;
    MPI_Init(&argc, &argv);
    MPI_Comm_rank(MPI_COMM_WORLD, &rank);
    MPI_Comm_size(MPI_COMM_WORLD, &size);
    MPI_Comm_split_type(MPI_COMM_WORLD, MPI_COMM_TYPE_SHARED, 0, MPI_INFO_NULL, &node);
    MPI_Comm_rank(node, &local_rank);
    cudaSetDevice(local_rank);
    if (rank == 0) {
        ncclGetUniqueId(&id);
    }
    MPI_Bcast(&id, sizeof id, MPI_BYTE, 0, MPI_COMM_WORLD);
    ncclCommInitRank(&comm, size, id, rank);

    float gradient = 1, loss = rank, *on_gpu;
    cudaMalloc((void**)&on_gpu, sizeof gradient);
    cudaMemcpy(on_gpu, &gradient, sizeof gradient, cudaMemcpyHostToDevice);
    ncclAllReduce(on_gpu, on_gpu, 1, ncclFloat, ncclSum, comm, 0);
    cudaMemcpy(&gradient, on_gpu, sizeof gradient, cudaMemcpyDeviceToHost);
    MPI_Allreduce(MPI_IN_PLACE, &loss, 1, MPI_FLOAT, MPI_SUM, MPI_COMM_WORLD);
    printf("rank %d: gradient %g, mean loss %g\n", rank, gradient, loss / size);

    ncclCommDestroy(comm);
    MPI_Finalize();
}
