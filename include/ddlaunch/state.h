/* The C99 interface to checkpoints and the sampler. state.hpp and sampler.hpp document the C++ equivalents in detail.
 *
 * Statuses, messages, time limits and NULL are treated as in ddlaunch.h. */
#ifndef DDLAUNCH_STATE_H
#define DDLAUNCH_STATE_H

#include <ddlaunch/ddlaunch.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct ddl_checkpoints ddl_checkpoints;
typedef struct ddl_checkpoint ddl_checkpoint;

typedef struct ddl_part {
    const void* data;
    size_t size;
} ddl_part;

/* Both functions open the checkpoints in `directory`, and return NULL on failure. The newest `files` checkpoints are
 * kept on disk. */
DDL_API ddl_checkpoints* ddl_round_open_checkpoints(ddl_round* round, const char* directory, int files, char* message,
                                                    size_t message_size);
DDL_API ddl_checkpoints* ddl_world_open_checkpoints(const ddl_world* world, const char* directory, int files,
                                                    char* message, size_t message_size);
DDL_API void ddl_checkpoints_close(ddl_checkpoints* checkpoints);
/* Lets a load warn and find nothing if the job has saved a checkpoint but none of its current nodes has one. Without
 * this call, such a load fails. */
DDL_API void ddl_checkpoints_allow_starting_over(ddl_checkpoints* checkpoints);

/* Loads the newest checkpoint into `*newest`, which the caller frees with ddl_checkpoint_free(). If there is none yet,
 * it stores NULL and returns DDL_OK. All ranks must call it before they save a checkpoint. */
DDL_API ddl_status ddl_checkpoints_load(ddl_checkpoints* checkpoints, ddl_checkpoint** newest, int64_t timeout_ms,
                                        char* message, size_t message_size);
/* Writes a checkpoint to disk. Only rank 0 writes. */
DDL_API ddl_status ddl_checkpoints_save(ddl_checkpoints* checkpoints, uint64_t step, const ddl_part* parts,
                                        size_t count, char* message, size_t message_size);

/* Writes a sharded checkpoint to disk. Every rank saves its own shard, and gets it back from ddl_checkpoints_load(). */
DDL_API ddl_status ddl_checkpoints_save_shard(ddl_checkpoints* checkpoints, uint64_t step, const ddl_part* parts,
                                              size_t count, char* message, size_t message_size);
/* Finds the newest checkpoint like ddl_checkpoints_load(), but works at any world size. It stores the number of shards
 * in `*shards`, or 0 if there is no checkpoint yet. */
DDL_API ddl_status ddl_checkpoints_load_shards(ddl_checkpoints* checkpoints, int* shards, int64_t timeout_ms,
                                               char* message, size_t message_size);
/* Reads the shard that rank `index` had saved. The caller frees `*shard` with ddl_checkpoint_free(). */
DDL_API ddl_status ddl_checkpoints_read_shard(const ddl_checkpoints* checkpoints, int index, ddl_checkpoint** shard,
                                              char* message, size_t message_size);

DDL_API uint64_t ddl_checkpoint_step(const ddl_checkpoint* checkpoint);
/* Returns the saved bytes. They are valid until the checkpoint is freed. */
DDL_API ddl_part ddl_checkpoint_bytes(const ddl_checkpoint* checkpoint);
DDL_API void ddl_checkpoint_free(ddl_checkpoint* checkpoint);

/* The state of a sampler. The caller fills it in, and adds ddl_sampler_batch_size() to `position` after each step. */
typedef struct ddl_sampler {
    uint64_t samples;
    uint64_t batch_size; /* the samples in one step, summed over all ranks */
    uint64_t seed;
    uint64_t position; /* the samples consumed so far; the epoch is position / samples */
} ddl_sampler;

/* Returns the size of the current batch, which is smaller than `batch_size` if the epoch has fewer samples left.
 * Returns 0 if `samples` or `batch_size` is 0. */
DDL_API uint64_t ddl_sampler_batch_size(const ddl_sampler* sampler);
/* Returns the size of the rank's share of the current batch, and writes at most `capacity` of its sample indices to
 * `indices`. Returns 0 if `rank` is negative or not below `world_size`. */
DDL_API size_t ddl_sampler_indices(const ddl_sampler* sampler, int rank, int world_size, uint64_t* indices,
                                   size_t capacity);

#ifdef __cplusplus
}
#endif

#endif
