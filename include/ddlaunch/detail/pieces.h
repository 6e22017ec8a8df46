/* Describes each part of a snapshot as a table of pieces. A piece is a named tensor, or one rank's shard of a tensor.
 * ddlaunch::Training and the Python package are built on these calls. Programs do not use them directly, and they may
 * change in any release.
 *
 * Only the thread that takes the snapshots may make these calls. */
#ifndef DDLAUNCH_DETAIL_PIECES_H
#define DDLAUNCH_DETAIL_PIECES_H

#include <ddlaunch/snapshots.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef enum ddl_piece_kind {
    /* A whole tensor that is equal on all ranks. It is stored in the snapshot's replicated part. */
    DDL_PIECE_REPLICATED = 0,
    /* A rectangular region of a larger tensor, stored in the rank's own part. The region may be empty or the whole
     * tensor. Several ranks may have the same region, and must then have equal bytes in it. */
    DDL_PIECE_SHARD = 1,
    /* A tensor that belongs to a single rank. It is stored in that rank's own part. */
    DDL_PIECE_OWN = 2
} ddl_piece_kind;

typedef struct ddl_piece {
    /* The name is unique in its part, except that one section of the table may list several shards of a tensor. A name
     * that begins with a dot marks internal data, which exports of the snapshot leave out. */
    const char* name;
    /* A dtype name of safetensors, such as "F32", "BF16" or "U8". A type that safetensors lacks has any other name. */
    const char* type;
    uint64_t element_bytes;
    uint32_t kind;
    /* The number of axes, or 0 for a scalar. Each of the four arrays below has this many entries. */
    uint32_t dimensions;
    /* The shape of the whole tensor. */
    const uint64_t* global_shape;
    /* The shape of this piece. NULL means the global shape. */
    const uint64_t* shape;
    /* Where this piece begins in the whole tensor. NULL means all zeros. */
    const uint64_t* offsets;
    /* The order of the axes in memory, outermost first, as needed for channels_last. NULL means 0, 1, 2 and so on. */
    const uint64_t* order;
    /* When a snapshot is taken, the offset in the part at which the piece's bytes begin. Pieces may share bytes. */
    uint64_t position;
} ddl_piece;

/* Declares that this program saves and loads pieces. Call it before ddl_snapshots_resume(). A snapshot of pieces can
 * then be loaded at another world size, if `any_world_size` was set when it was taken. In that case a rank gets no own
 * part, and reads the byte ranges that it needs. Snapshots of format 1, which have no pieces, are returned as usual.
 * After a resume from pieces, ddl_snapshots_mark_loaded() waits until all ranks have called it, because the ranks read
 * from each other. */
DDL_API void ddl_snapshots_use_pieces(ddl_snapshots* snapshots);
/* Declares that the state can be loaded only at the world size that saved it, and overrides `any_world_size` from now
 * on. `cause` gives the reason, such as "DeepSpeed's flat buffers". All ranks call it before the resume, or between
 * ddl_snapshots_begin() and ddl_snapshots_done() of the same snapshot. */
DDL_API void ddl_snapshots_explain_fixed_size(ddl_snapshots* snapshots, const char* cause);

/* Sets the table that describes the bytes which ddl_snapshots_write() and ddl_snapshots_write_async() add to `part`.
 * The table applies to the open snapshot and to all later ones, until it is set again. It consists of four sections (0
 * to 3), and a call replaces only `section`. A caller can thus set its many fixed tensors once, and update only the few
 * pieces whose size changes. */
DDL_API ddl_status ddl_snapshots_set_pieces(ddl_snapshots* snapshots, ddl_snapshot_part part, unsigned section,
                                            const ddl_piece* pieces, size_t count);

/* Returns 1 if the snapshot has tables of pieces, and 0 if it has format 1, which holds only raw bytes and files. */
DDL_API int ddl_snapshot_has_pieces(const ddl_snapshot* snapshot);
/* Returns the table of pieces in the own part of `rank`, or in the replicated part if `rank` is -1. The table is valid
 * until the snapshot is freed. */
DDL_API ddl_status ddl_snapshot_pieces(ddl_snapshot* snapshot, int rank, const ddl_piece** pieces, size_t* count);

/* ddl_snapshot_check() verifies that the snapshot has all `wanted` pieces, with the same type and global shape. If not,
 * the error names the tensor. It reads only the tables. ddl_snapshot_load() makes the same check, and then copies
 * wanted[i] to targets[i], which is dense memory on the host or a CUDA device. Loading is slow if the order of the axes
 * differs from the stored order.
 *
 * A replicated piece or a shard is assembled from the replicated part or from the shards of any ranks. An own piece
 * comes from the part of rank `owner`. Neither call is collective, and both may be repeated. */
DDL_API ddl_status ddl_snapshot_check(ddl_snapshot* snapshot, int owner, const ddl_piece* wanted, size_t count);
DDL_API ddl_status ddl_snapshot_load(ddl_snapshot* snapshot, int owner, const ddl_piece* wanted, void* const* targets,
                                     size_t count);
/* Returns 1 if the last check or load failed because the wanted pieces do not match the snapshot. Returns 0 otherwise,
 * for example if a part could not be read. */
DDL_API int ddl_snapshot_is_misfit(const ddl_snapshot* snapshot);

/* Lets the ranks agree on whether their state matches the snapshot. All ranks call it after checking and before
 * loading; `misfit` describes this rank's mismatch, or is NULL. If any rank has a mismatch, the call fails on all ranks
 * with that text. The job is then not restarted, and the failure is not blamed on the snapshot. */
DDL_API ddl_status ddl_snapshots_agree_on_fit(ddl_snapshots* snapshots, const char* misfit);

#ifdef __cplusplus
}
#endif

#endif
