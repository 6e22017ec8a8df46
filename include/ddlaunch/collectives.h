/* Broadcast, all-gather, all-reduce and barrier of small values in host memory, for C99, C++ and nvcc.
 *
 * The calls span all ranks of the job, and inside ddl_run_elastic() those of the current round. They need no set-up:
 * the first one connects to the store. All ranks make the same calls in the same order, from one thread at a time.
 *
 * With the timeout DDL_DEFAULT, a call in a worker of ddlaunch waits as long as MPI's would (up to 20 days), because
 * ddlaunch itself reports a job that hangs. Under another launcher, DDL_DEFAULT stands for 300 s.
 *
 * A call returns when every rank has made it. A failed call leaves its output unchanged, and ddl_last_error() returns
 * the reason. After DDL_TIMEOUT that text names the missing ranks, and the call may be repeated. DDL_INVALID means that
 * the ranks made different calls or that an argument is wrong. DDL_CONNECTION means that the store is gone or that the
 * round is broken. These are the equivalents of MPI's calls:
 *
 *   MPI_Barrier                  ddl_barrier
 *   MPI_Bcast                    ddl_broadcast
 *   MPI_Allgather, MPI_Gather    ddl_all_gather
 *   MPI_Allgatherv               ddl_all_gather_bytes
 *   MPI_Allreduce, MPI_Reduce    ddl_all_reduce
 *
 * Every rank gets the result, so each needs an output buffer. MPI_INT becomes DDL_INT32, MPI_LONG becomes DDL_INT64,
 * and MPI_PROD becomes DDL_PRODUCT. */
#ifndef DDLAUNCH_COLLECTIVES_H
#define DDLAUNCH_COLLECTIVES_H

#include <ddlaunch/ddlaunch.h>

/* The most bytes that a broadcast may send. For the other calls, the limit applies to one rank's size multiplied by the
 * number of ranks. */
#define DDL_MAX_COLLECTIVE_BYTES 4194304

/* Makes the compiler warn if a call's status is ignored. MPI aborts the program on an error, so code that was ported
 * from MPI often checks no results. */
#define DDL_CHECKED_API DDL_API __attribute__((warn_unused_result))

#ifdef __cplusplus
extern "C" {
#endif

/* ddl_reduction and ddl_type use different numbers, so that ddl_all_reduce() can detect swapped arguments. */
typedef enum ddl_reduction { DDL_SUM = 1, DDL_PRODUCT = 2, DDL_MIN = 3, DDL_MAX = 4 } ddl_reduction;

typedef enum ddl_type {
    DDL_INT8 = 16,
    DDL_INT16 = 17,
    DDL_INT32 = 18,
    DDL_INT64 = 19,
    DDL_UINT8 = 20,
    DDL_UINT16 = 21,
    DDL_UINT32 = 22,
    DDL_UINT64 = 23,
    DDL_FLOAT = 24,
    DDL_DOUBLE = 25
} ddl_type;

DDL_CHECKED_API ddl_status ddl_barrier(int64_t timeout_ms);
/* Copies `size` bytes from rank `root` to all others. */
DDL_CHECKED_API ddl_status ddl_broadcast(void* data, size_t size, int root, int64_t timeout_ms);
/* Fills `all` with `size` bytes from each rank, in rank order. `own` may point into `all`. */
DDL_CHECKED_API ddl_status ddl_all_gather(const void* own, void* all, size_t size, int64_t timeout_ms);
/* Combines `count` numbers in rank order, and gives every rank the same bits. `out` may be `in`. Integers wrap around,
 * and a NaN on any rank gives NaN. */
DDL_CHECKED_API ddl_status ddl_all_reduce(const void* in, void* out, size_t count, ddl_type type,
                                          ddl_reduction reduction, int64_t timeout_ms);

/* These variants of broadcast and all-gather allow `size` to differ between the ranks. `result` receives the root's
 * bytes (broadcast) or the concatenated bytes of all ranks (all-gather). Release it with ddl_bytes_free(). */
DDL_CHECKED_API ddl_status ddl_broadcast_bytes(const void* data, size_t size, int root, ddl_bytes* result,
                                               int64_t timeout_ms);
DDL_CHECKED_API ddl_status ddl_all_gather_bytes(const void* own, size_t size, ddl_bytes* result, int64_t timeout_ms);

#ifdef __cplusplus
}
#endif

#endif
