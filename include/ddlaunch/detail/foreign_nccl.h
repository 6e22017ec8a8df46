/* How <ddlaunch/c10d.hpp> and the Python package tell the library about NCCL communicators that PyTorch owns, so that
 * the results of an aborted collective are neither saved nor offered to other ranks. Programs do not use it directly.
 *
 * Any thread may call these functions. What they are told counts until the next round. */
#ifndef DDLAUNCH_DETAIL_FOREIGN_NCCL_H
#define DDLAUNCH_DETAIL_FOREIGN_NCCL_H

#include <ddlaunch/ddlaunch.h>

#ifdef __cplusplus
extern "C" {
#endif

/* There is such a communicator, and at least `count` collectives were launched since the last call. */
DDL_API void ddl_foreign_nccl_launched(uint64_t count);
/* Its owner aborts it, after a timeout or an error. */
DDL_API void ddl_foreign_nccl_aborted(void);
/* The program updates its state with the results so far. */
DDL_API void ddl_foreign_nccl_results_used(void);
/* An abort before the next check can damage the state. `remedy` is for the user; NULL: check in each step. */
DDL_API void ddl_foreign_nccl_state_at_risk(const char* remedy);
/* Whether the current round is broken. Unlike ddl_round_broken(), it does not count as a check by the program. */
DDL_API int ddl_foreign_nccl_round_broken(void);

#ifdef __cplusplus
}
#endif

#endif
