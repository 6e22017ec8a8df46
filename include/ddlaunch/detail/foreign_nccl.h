/* How <ddlaunch/c10d.hpp> and the Python package tell the library about NCCL communicators that PyTorch owns, so that
 * the results of an aborted collective are neither saved nor offered to other ranks. Programs do not use it directly.
 *
 * Any thread may call these functions. The library forgets what they have reported when the next round begins. */
#ifndef DDLAUNCH_DETAIL_FOREIGN_NCCL_H
#define DDLAUNCH_DETAIL_FOREIGN_NCCL_H

#include <ddlaunch/ddlaunch.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Reports that PyTorch owns a communicator, and has launched at least `count` collectives since the last call. */
DDL_API void ddl_foreign_nccl_launched(uint64_t count);
/* Reports that PyTorch is aborting one of its communicators, after a timeout or an error. */
DDL_API void ddl_foreign_nccl_aborted(void);
/* Reports that the program updates its state with the results of the collectives launched so far. */
DDL_API void ddl_foreign_nccl_results_used(void);
/* Reports that an abort could corrupt the program's state before the program next checks whether the round is broken.
 * `remedy` is advice for the user. If it is NULL, the advice is to check in each step. */
DDL_API void ddl_foreign_nccl_state_at_risk(const char* remedy);
/* Returns whether the current round is broken. Unlike ddl_round_broken(), it does not record that the program has
 * checked the results of its collectives. */
DDL_API int ddl_foreign_nccl_round_broken(void);

#ifdef __cplusplus
}
#endif

#endif
