/* The model of examples/nccl_patterns, in C99 that is also C++: one weight, to which each step adds a gradient.
 *
 * Each GPU's gradient is 1, so a right result is the number of steps times the GPUs in the sum. In the first round,
 * the process of rank 1 is killed in its fourth step. */
#ifndef DDL_TESTS_NCCL_REPLICA_H
#define DDL_TESTS_NCCL_REPLICA_H

#include <cuda_runtime_api.h>
#include <ddlaunch/ddlaunch.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "../../../examples/nccl_patterns/replica.h"

static inline float fetch(const float* on_gpu) {
    float value = 0;
    cudaMemcpy(&value, on_gpu, sizeof value, cudaMemcpyDeviceToHost);
    return value;
}

static inline void put(float* on_gpu, float value) {
    cudaMemcpy(on_gpu, &value, sizeof value, cudaMemcpyHostToDevice);
}

static inline ddl_world own_world(void) {
    ddl_world world;
    ddl_exit_on_error(ddl_world_from_environment(&world, NULL, 0));
    return world;
}

void make_replica(replica* r, int device) {
    r->device = device;
    r->steps_done = 0;
    r->size = 1;
    cudaSetDevice(device);
    cudaMalloc((void**)&r->weights, 2 * sizeof(float));
    r->gradient = r->weights + 1;
    cudaStreamCreate(&r->stream);
    put(r->weights, 0);
}

void backward(replica* r) {
    if (r->steps_done == 3 && own_world().rank == 1 && own_world().restart_count == 0) {
        usleep(200000); /* the peers enter their sum */
        raise(SIGKILL);
    }
    cudaSetDevice(r->device);
    put(r->gradient, 1);
}

void update(replica* r) {
    cudaSetDevice(r->device);
    put(r->weights, fetch(r->weights) + fetch(r->gradient));
    printf("round %d, device %d, pid %d: weight %g after %d\n", own_world().restart_count, r->device, (int)getpid(),
           (double)fetch(r->weights), ++r->steps_done);
    fflush(stdout);
}

void free_replica(replica* r) {
    cudaFree(r->weights);
}

#endif
