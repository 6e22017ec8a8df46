/* Stands for your model on one GPU. The files in this folder are patterns to copy: each has functions for run_elastic,
 * and leaves the model and main() to you. */
#ifndef DDLAUNCH_EXAMPLES_REPLICA_H
#define DDLAUNCH_EXAMPLES_REPLICA_H

#include <cuda_runtime_api.h>
#include <stddef.h>

enum { steps = 6 };

typedef struct replica {
    int device, steps_done;
    size_t size; /* of the weights and of the gradient, which are in the GPU's memory */
    float *weights, *gradient;
    cudaStream_t stream;
} replica;

void make_replica(replica* r, int device);
void backward(replica* r);
void update(replica* r);
void free_replica(replica* r);

#ifdef __cplusplus
struct Replica : replica {
    explicit Replica(int number);
    void backward();
    void update();
};
#endif

#endif
