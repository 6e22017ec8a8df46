/* Parts of snapshots as tables of named pieces. ddlaunch::Training and the Python package are built on these calls.
 * Programs do not use them directly, and they may change in any release.
 *
 * The calls are for the thread that takes the snapshots. */
#ifndef DDLAUNCH_DETAIL_PIECES_H
#define DDLAUNCH_DETAIL_PIECES_H

#include <ddlaunch/snapshots.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef enum ddl_piece_kind {
    DDL_PIECE_REPLICATED = 0, /* a whole tensor that is equal on all ranks; it lies in the replicated part */
    DDL_PIECE_SHARD = 1,      /* a box of a larger tensor, in the own part. It may be empty or whole, and several ranks
                                 may have the same box, whose bytes are then equal */
    DDL_PIECE_OWN = 2         /* one rank's own, in its own part */
} ddl_piece_kind;

typedef struct ddl_piece {
    const char* name; /* unique in its part, except that one section may have several shards of a tensor. Names that
                         begin with a dot are bookkeeping, and are not exported */
    const char* type; /* safetensors' name, such as "F32", "BF16" or "U8"; another text for a type that it lacks */
    uint64_t element_bytes;
    uint32_t kind;
    uint32_t dimensions;          /* 0: a scalar */
    const uint64_t* global_shape; /* each of these four has `dimensions` entries */
    const uint64_t* shape;        /* NULL: the global shape */
    const uint64_t* offsets;      /* NULL: zeros */
    const uint64_t* order;        /* the axes in memory, outermost first, as with channels_last; NULL: 0, 1, ... */
    uint64_t position;            /* when taking: where its dense bytes begin in the part. Pieces may share bytes */
} ddl_piece;

/* Before resume: this program takes and loads pieces. A snapshot of pieces then loads at another world size if
 * `any_world_size` was set when it was taken; the rank gets no own part there, and reads ranges. Snapshots of format 1
 * are returned as before. After a snapshot of pieces, ddl_snapshots_mark_loaded() waits until all ranks have called
 * it, because they read from each other. */
DDL_API void ddl_snapshots_use_pieces(ddl_snapshots* snapshots);
/* Says why the state loads only at its own world size, such as "DeepSpeed's flat buffers", and overrules
 * `any_world_size` from here on. All ranks call it before resume, or between the same begin and done. */
DDL_API void ddl_snapshots_explain_fixed_size(ddl_snapshots* snapshots, const char* cause);

/* The bytes go in through ddl_snapshots_write and write_async. The table that is set here describes them, in the
 * open snapshot and in all later ones until it is set again. `section` (0 to 3) lets a caller keep the large table of
 * its tensors, and set only the few pieces whose size changes; a part's table is all its sections together. */
DDL_API ddl_status ddl_snapshots_set_pieces(ddl_snapshots* snapshots, ddl_snapshot_part part, unsigned section,
                                            const ddl_piece* pieces, size_t count);

DDL_API int ddl_snapshot_has_pieces(const ddl_snapshot* snapshot); /* 0: format 1 */
/* The table of the part of `rank`, or with -1 of the replicated part. It is valid until the snapshot is freed. */
DDL_API ddl_status ddl_snapshot_pieces(ddl_snapshot* snapshot, int rank, const ddl_piece** pieces, size_t* count);

/* Neither of these two is collective, and both can be called many times. A wanted piece that is replicated or a shard
 * is assembled from the replicated part or from any ranks' shards. An own piece comes from the part of `owner`.
 * check: all is there, with that type and global shape; else the error names the tensor. Reads only tables.
 * load: checks all, and then fills targets[i], which is dense memory of the host or a CUDA device. Another order
 * of the axes than the stored one loads too, but slowly. */
DDL_API ddl_status ddl_snapshot_check(ddl_snapshot* snapshot, int owner, const ddl_piece* wanted, size_t count);
DDL_API ddl_status ddl_snapshot_load(ddl_snapshot* snapshot, int owner, const ddl_piece* wanted, void* const* targets,
                                     size_t count);
/* Whether the last check or load failed because the state does not fit, and not because a part could not be read. */
DDL_API int ddl_snapshot_is_misfit(const ddl_snapshot* snapshot);

/* All ranks call it between their checks and their loads, with what does not fit, or NULL. If any rank has a misfit it
 * fails on all with that text, the job is not restarted, and no failed load is held against the snapshot. */
DDL_API ddl_status ddl_snapshots_agree_on_fit(ddl_snapshots* snapshots, const char* misfit);

#ifdef __cplusplus
}
#endif

#endif
