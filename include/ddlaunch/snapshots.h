/* The C99 interface to snapshots of a training's state. snapshots.hpp documents the corresponding C++ calls in detail.
 *
 * Statuses, time limits and NULL are treated as in ddlaunch.h. After a failure, ddl_last_error() has the reason. */
#ifndef DDLAUNCH_SNAPSHOTS_H
#define DDLAUNCH_SNAPSHOTS_H

#include <ddlaunch/state.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct ddl_snapshots ddl_snapshots;
typedef struct ddl_snapshot ddl_snapshot;

typedef enum ddl_snapshot_part { DDL_OWN = 0, DDL_REPLICATED = 1 } ddl_snapshot_part;

/* Describes a range of host memory, or a range within a single allocation on a CUDA device. */
typedef struct ddl_buffer {
    void* data;
    size_t size;
} ddl_buffer;

/* A member that is zero takes its default. Passing NULL in place of the options selects all defaults. */
typedef struct ddl_snapshot_options {
    const char* identity;
    double stall_budget;
    int64_t disk_interval_s;
    int any_world_size;
} ddl_snapshot_options;

/* Both functions open the snapshots in `directory`, and return NULL on failure. */
DDL_API ddl_snapshots* ddl_world_open_snapshots(const ddl_world* world, const char* directory,
                                                const ddl_snapshot_options* options);
DDL_API ddl_snapshots* ddl_round_open_snapshots(ddl_round* round, const char* directory,
                                                const ddl_snapshot_options* options);
DDL_API void ddl_snapshots_close(ddl_snapshots* snapshots);
DDL_API int ddl_snapshots_enabled(const ddl_snapshots* snapshots);

/* Finds the newest snapshot and stores it in `*newest`, which the caller frees with ddl_snapshot_free(). If there is no
 * snapshot, it stores NULL and returns DDL_OK. */
DDL_API ddl_status ddl_snapshots_resume(ddl_snapshots* snapshots, uint64_t at_least, ddl_snapshot** newest,
                                        int64_t timeout_ms);
DDL_API void ddl_snapshots_mark_loaded(ddl_snapshots* snapshots);
DDL_API int ddl_snapshots_due(ddl_snapshots* snapshots, uint64_t step);
/* Takes a snapshot in one call, by calling ddl_snapshots_begin(), ddl_snapshots_write() and ddl_snapshots_done(). */
DDL_API ddl_status ddl_snapshots_take(ddl_snapshots* snapshots, uint64_t step, ddl_snapshot_part part,
                                      const ddl_buffer* buffers, size_t count);
/* Like ddl_snapshots_take(), but copies in the background. The buffers must not change until the program has called
 * ddl_snapshots_wait_copied(). Without that call, the snapshot is not completed. */
DDL_API ddl_status ddl_snapshots_take_async(ddl_snapshots* snapshots, uint64_t step, ddl_snapshot_part part,
                                            const ddl_buffer* buffers, size_t count);
DDL_API ddl_status ddl_snapshots_wait_copied(ddl_snapshots* snapshots);

DDL_API ddl_status ddl_snapshots_begin(ddl_snapshots* snapshots, uint64_t step);
DDL_API int ddl_snapshots_writes(const ddl_snapshots* snapshots, ddl_snapshot_part part);
DDL_API ddl_status ddl_snapshots_write(ddl_snapshots* snapshots, ddl_snapshot_part part, const ddl_buffer* buffers,
                                       size_t count);
DDL_API ddl_status ddl_snapshots_write_async(ddl_snapshots* snapshots, ddl_snapshot_part part,
                                             const ddl_buffer* buffers, size_t count);
/* Returns the path of an empty folder in which the program can write files for this part of the snapshot, or NULL on
 * failure. The string is valid until the next call of this function. */
DDL_API const char* ddl_snapshots_folder(ddl_snapshots* snapshots, ddl_snapshot_part part);
DDL_API ddl_status ddl_snapshots_done(ddl_snapshots* snapshots);
DDL_API ddl_status ddl_snapshots_abandon(ddl_snapshots* snapshots, const char* reason);

/* Waits until the last snapshot is complete or has failed. `*counts` becomes 1 if it is complete, so that a resume can
 * use it. `counts` may be NULL. */
DDL_API ddl_status ddl_snapshots_wait(ddl_snapshots* snapshots, int* counts);
DDL_API ddl_status ddl_snapshots_finish(ddl_snapshots* snapshots);

DDL_API uint64_t ddl_snapshot_step(const ddl_snapshot* snapshot);
DDL_API int ddl_snapshot_world_size(const ddl_snapshot* snapshot);
DDL_API int ddl_snapshot_from_memory(const ddl_snapshot* snapshot);
/* Returns the bytes that were written to `part`. They are valid until the snapshot is freed. */
DDL_API ddl_part ddl_snapshot_bytes(const ddl_snapshot* snapshot, ddl_snapshot_part part);
DDL_API ddl_status ddl_snapshot_read(const ddl_snapshot* snapshot, ddl_snapshot_part part, size_t offset,
                                     const ddl_buffer* buffers, size_t count);
/* Returns the path of a folder with the files that were saved for `part`, or NULL on failure. The string is valid until
 * the next call of this function, and the files exist until the snapshot is freed. */
DDL_API const char* ddl_snapshot_folder(ddl_snapshot* snapshot, ddl_snapshot_part part);
DDL_API void ddl_snapshot_free(ddl_snapshot* snapshot);

#ifdef __cplusplus
}
#endif

#endif
