/* A training with named state for C (C99): the same as training.hpp and named_state.hpp, which say more.
 *
 * Statuses and NULL are treated as in ddlaunch.h. After a failure, ddl_last_error() has the reason. State that does not
 * fit its snapshot is DDL_INVALID. */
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
    const char* type; /* a name of safetensors, such as "F32", "BF16", "I64" or "U8" */
    ddl_state_kind kind;
    unsigned dimensions; /* 0: one element */
    uint64_t shape[DDL_MAX_DIMENSIONS];
    uint64_t global_shape[DDL_MAX_DIMENSIONS]; /* only a shard has this and the next */
    uint64_t offsets[DDL_MAX_DIMENSIONS];
} ddl_named_state;

/* These describe a tensor with one axis; for several, fill in a ddl_named_state yourself. All numbers count elements.
 * Of a ddl_sampler, name the `position` as one replicated "U64". */
DDL_API ddl_named_state ddl_replicated(const char* name, void* data, const char* type, uint64_t count);
DDL_API ddl_named_state ddl_shard(const char* name, void* data, const char* type, uint64_t count, uint64_t global_count,
                                  uint64_t offset);
DDL_API ddl_named_state ddl_own(const char* name, void* data, const char* type, uint64_t count);

/* An array from malloc() that the program allocates late or anew. `pointer` is the address of its pointer, which may be
 * NULL, and `*count` is its allocated length. A resume reallocates the array if necessary, and sets both. */
DDL_API ddl_named_state ddl_allocated(ddl_state_kind kind, const char* name, void* pointer, const char* type,
                                      size_t* count);

/* State in the program's own format, as with SaveAndLoad. The functions return 0 on success, and leave the file open.
 * Neither this call nor the one above describes a shard. Do not change the members of their results. */
typedef int (*ddl_state_function)(void* object, FILE* file);
DDL_API ddl_named_state ddl_save_and_load(ddl_state_kind kind, const char* name, void* object, ddl_state_function save,
                                          ddl_state_function load);

/* Zeros stand for the defaults, and so does NULL for the whole. */
typedef struct ddl_training_options {
    const char* identity;
    double stall_budget;
    int64_t disk_interval_s;
    uint64_t first_step;
    int overlap;
    int keep_world_size;
    int64_t timeout_ms;
} ddl_training_options;

/* Loads the newest snapshot into the state. The array and its texts are copied. `*training` is the caller's to close,
 * before it frees the state; it is NULL after a failure. The first form takes the world from the environment. */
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
/* Tells the new address of a tensor that has moved, as after a swap of two buffers. */
DDL_API ddl_status ddl_training_set_data(ddl_training* training, const char* name, void* data);
DDL_API ddl_status ddl_training_finish(ddl_training* training);

#ifdef __cplusplus
}
#endif

#endif
