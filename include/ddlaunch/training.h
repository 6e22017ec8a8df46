/* The C99 interface to a training whose state is saved and restored automatically. training.hpp and named_state.hpp
 * document the C++ equivalents in detail.
 *
 * Statuses and NULL are treated as in ddlaunch.h. After a failure, ddl_last_error() has the reason. A call returns
 * DDL_INVALID if the program's state does not match the snapshot. */
#ifndef DDLAUNCH_TRAINING_H
#define DDLAUNCH_TRAINING_H

#include <ddlaunch/state.h>
#include <stdio.h>

#define DDL_MAX_DIMENSIONS 8

#ifdef __cplusplus
extern "C" {
#endif

typedef struct ddl_training ddl_training;

typedef enum ddl_state_kind { DDL_STATE_REPLICATED = 1, DDL_STATE_SHARD = 2, DDL_STATE_OWN = 3 } ddl_state_kind;

/* A dense tensor in the memory of the host or of a CUDA device, with its last axis innermost. */
typedef struct ddl_named_state {
    const char* name;
    void* data;
    const char* type; /* a dtype name of the safetensors format, such as "F32", "BF16", "I64" or "U8" */
    ddl_state_kind kind;
    unsigned dimensions; /* the number of axes; 0 means a scalar */
    uint64_t shape[DDL_MAX_DIMENSIONS];
    /* Only a shard uses global_shape and offsets. They give the whole tensor's shape, and where the shard begins in
     * it. */
    uint64_t global_shape[DDL_MAX_DIMENSIONS];
    uint64_t offsets[DDL_MAX_DIMENSIONS];
} ddl_named_state;

/* These three functions describe a one-dimensional tensor; for more axes, fill in a ddl_named_state yourself. Counts
 * and offsets are in elements. To save a ddl_sampler, describe its `position` as one replicated "U64". */
DDL_API ddl_named_state ddl_replicated(const char* name, void* data, const char* type, uint64_t count);
DDL_API ddl_named_state ddl_shard(const char* name, void* data, const char* type, uint64_t count, uint64_t global_count,
                                  uint64_t offset);
DDL_API ddl_named_state ddl_own(const char* name, void* data, const char* type, uint64_t count);

/* Describes an array from malloc() that the program allocates later or reallocates. `pointer` is the address of the
 * variable that points to the array, and that variable may be NULL. `*count` is the allocated length. A resume
 * reallocates the array if necessary, and updates the variable and `*count`. */
DDL_API ddl_named_state ddl_allocated(ddl_state_kind kind, const char* name, void* pointer, const char* type,
                                      size_t* count);

/* ddl_save_and_load() describes state that the program serialises itself. `save` and `load` must return 0 on success,
 * and leave the file open. Neither ddl_save_and_load() nor ddl_allocated() can describe a shard. Do not change the
 * members of the struct that they return. */
typedef int (*ddl_state_function)(void* object, FILE* file);
DDL_API ddl_named_state ddl_save_and_load(ddl_state_kind kind, const char* name, void* object, ddl_state_function save,
                                          ddl_state_function load);

/* A member that is zero takes its default. Passing NULL in place of the options selects all defaults. */
typedef struct ddl_training_options {
    const char* identity;
    double stall_budget;
    int64_t disk_interval_s;
    uint64_t first_step;
    int overlap;
    int keep_world_size;
    int64_t timeout_ms;
} ddl_training_options;

/* These functions open a training and load its newest snapshot into the state. They copy the `state` array and its
 * strings. The caller must close `*training` before it frees the state's memory. `*training` is NULL after a failure.
 * ddl_open_training() reads the rank and the world size from the environment. */
DDL_API ddl_status ddl_open_training(const char* directory, const ddl_named_state* state, size_t count,
                                     const ddl_training_options* options, ddl_training** training);
DDL_API ddl_status ddl_world_open_training(const ddl_world* world, const char* directory, const ddl_named_state* state,
                                           size_t count, const ddl_training_options* options, ddl_training** training);
DDL_API ddl_status ddl_round_open_training(ddl_round* round, const char* directory, const ddl_named_state* state,
                                           size_t count, const ddl_training_options* options, ddl_training** training);
DDL_API void ddl_training_close(ddl_training* training);

DDL_API uint64_t ddl_training_step(const ddl_training* training);
DDL_API int ddl_training_resumed(const ddl_training* training);
DDL_API int ddl_training_finished(const ddl_training* training);
DDL_API ddl_status ddl_training_step_done(ddl_training* training);
DDL_API ddl_status ddl_training_observe(ddl_training* training, const char* name, const void* data, size_t bytes);
DDL_API ddl_status ddl_training_wait_copied(ddl_training* training);
/* Tells the training the new address of the tensor `name`, for example after the program has swapped two buffers. */
DDL_API ddl_status ddl_training_set_data(ddl_training* training, const char* name, void* data);
DDL_API ddl_status ddl_training_finish(ddl_training* training);

#ifdef __cplusplus
}
#endif

#endif
