/* How the Python package shows its tensors to the check of a resume. Programs do not use it directly.
 *
 * The calls are for the thread that takes the snapshots. Memory may lie on the host or on a CUDA device. */
#ifndef DDLAUNCH_DETAIL_CHECK_H
#define DDLAUNCH_DETAIL_CHECK_H

#include <ddlaunch/snapshots.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef enum ddl_check_point {
    DDL_CHECK_RESUME = 0,   /* the state is loaded, and no step has been made; this begins the check */
    DDL_CHECK_SNAPSHOT = 1, /* a snapshot is being taken */
    DDL_CHECK_UPDATE = 2,   /* the step's last optimiser has made its update; a planned stop comes here */
    DDL_CHECK_STEP = 3      /* a step is done. All ranks report at least the two after a resume or a snapshot, before
                             * they ask whether a snapshot is due. */
} ddl_check_point;

typedef struct ddl_checked_tensor {
    const char* object; /* the named object that has it, such as "model" */
    const char* name;
    const char* type; /* as a piece's */
} ddl_checked_tensor;

/* The list is copied, and holds until the next call. */
DDL_API ddl_status ddl_check_set_tensors(ddl_snapshots* snapshots, const ddl_checked_tensor* tensors, size_t count);
/* 1: the check will read the tensors at that point. For DDL_CHECK_STEP, it also reads what is observed until then. */
DDL_API int ddl_check_wants(ddl_snapshots* snapshots, ddl_check_point point);
/* The arrays give each tensor's dense memory. They are NULL if the tensors are not wanted or cannot be read. The second
 * step after a resume waits for all ranks and gives the verdict. Under --strict, a difference is an error. */
DDL_API ddl_status ddl_check_reach(ddl_snapshots* snapshots, ddl_check_point point, const uint64_t* addresses,
                                   const uint64_t* bytes);
/* Notes a value that enters this step. `name` is a phrase, such as "the learning rate". With the type "TEXT", the
 * verdict shows both values. A "HINT" that has changed is no difference by itself, but may explain one. */
DDL_API ddl_status ddl_check_observe(ddl_snapshots* snapshots, const char* name, const char* type, const void* data,
                                     size_t bytes);
/* Keeps the resume from being called exact, unless `steps` whole steps agree. 0: state is known to be lost. */
DDL_API void ddl_check_doubt(ddl_snapshots* snapshots, const char* clause, int steps);
/* The verdict gives the clause as a likely cause, if the steps differ and no state is known to be lost. */
DDL_API void ddl_check_suggest_cause(ddl_snapshots* snapshots, const char* clause);
/* All ranks call it at the training's end. It gives the verdict, unless that is done. */
DDL_API ddl_status ddl_check_conclude(ddl_snapshots* snapshots);

#ifdef __cplusplus
}
#endif

#endif
