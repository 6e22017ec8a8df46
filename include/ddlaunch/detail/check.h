/* The calls through which the Python package passes its tensors to the resume check. That check compares the steps
 * after a resume with the same steps of the original run, and reports whether they agree (the verdict). Programs do not
 * use this header directly.
 *
 * Only the thread that takes the snapshots may make these calls. Memory may be on the host or on a CUDA device. */
#ifndef DDLAUNCH_DETAIL_CHECK_H
#define DDLAUNCH_DETAIL_CHECK_H

#include <ddlaunch/snapshots.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef enum ddl_check_point {
    /* The state is loaded, and no step has run yet. This point starts the check. */
    DDL_CHECK_RESUME = 0,
    /* A snapshot is being taken. */
    DDL_CHECK_SNAPSHOT = 1,
    /* The step's last optimiser has made its update. A planned stop of the job happens at this point. */
    DDL_CHECK_UPDATE = 2,
    /* A step is done. All ranks must report this point for at least the two steps after a resume or a snapshot, and
     * before they ask whether a snapshot is due. */
    DDL_CHECK_STEP = 3
} ddl_check_point;

typedef struct ddl_checked_tensor {
    const char* object; /* the name of the object that owns the tensor, such as "model" */
    const char* name;
    const char* type; /* a dtype name of the safetensors format, such as "F32" */
} ddl_checked_tensor;

/* Sets the list of tensors that the check reads. The list is copied, and applies until the next call. */
DDL_API ddl_status ddl_check_set_tensors(ddl_snapshots* snapshots, const ddl_checked_tensor* tensors, size_t count);
/* Returns 1 if the check will read the tensors at `point`. For DDL_CHECK_STEP, 1 also means that the check reads the
 * values that are passed to ddl_check_observe() until that point. */
DDL_API int ddl_check_wants(ddl_snapshots* snapshots, ddl_check_point point);
/* Reports that the training has reached `point`. `addresses` and `bytes` give the dense memory of each tensor from
 * ddl_check_set_tensors(). They are NULL if the tensors are not wanted or cannot be read. At the second step after a
 * resume, the call waits for all ranks and reports the result of the check. It may then restart the job,
 * or end the job and fail. */
DDL_API ddl_status ddl_check_reach(ddl_snapshots* snapshots, ddl_check_point point, const uint64_t* addresses,
                                   const uint64_t* bytes);
/* Records an input of this step. `name` is a phrase, such as "the learning rate". If `type` is "TEXT", the check's
 * report shows the old and the new value. If `type` is "HINT", a changed value does not count as a difference, but may
 * be given as the explanation of one. If `type` is "LATENT", a changed value does not count as a difference either, but
 * the resume is not reported as exact, because the value may change later steps. */
DDL_API ddl_status ddl_check_observe(ddl_snapshots* snapshots, const char* name, const char* type, const void* data,
                                     size_t bytes);
/* Records a reason (`clause`) why the resume may not be exact. The check then never reports it as exact. */
DDL_API void ddl_check_doubt(ddl_snapshots* snapshots, const char* clause);
/* Records a doubt about state that is certainly lost. It ends the job at the verdict, unless the user allows that. */
DDL_API void ddl_check_loss(ddl_snapshots* snapshots, const char* clause);
/* Sets the text that the check's report gives as the likely cause if the steps differ and no state is known to be
 * lost. */
DDL_API void ddl_check_suggest_cause(ddl_snapshots* snapshots, const char* clause);
/* Reports the result of the resume check, unless that has been done already. All ranks call it when the training
 * ends. */
DDL_API ddl_status ddl_check_conclude(ddl_snapshots* snapshots);

/* Rank 0 calls this for each package or folder of data whose change could explain steps that differ. The content of a
 * folder is the names of its entries, each followed by a slash. */
DDL_API void ddl_check_describe(ddl_snapshots* snapshots, int is_library, const char* name, const char* content);
/* Reports, before the resume, the step of a checkpoint that the program has loaded itself. */
DDL_API void ddl_check_own_checkpoint(ddl_snapshots* snapshots, uint64_t step);
/* Reports that `step` steps are done. Call it in every step. If it returns 1, pass the weights with DDL_WEIGHTS_LOOK.
 */
DDL_API int ddl_check_step(ddl_snapshots* snapshots, uint64_t step);
/* Reports how a loop knows its position. `has_own_position` says that it has begun without asking for it.
 * `may_count_from_zero` asks for a test of the loop at its end. */
DDL_API void ddl_check_loop(ddl_snapshots* snapshots, int has_own_position, int may_count_from_zero);
/* All ranks call this when a loop has ended at `step`, before its last snapshot. It may restart or end the job.
 * `steps_into_epoch` is how far the loaded snapshot lay in its epoch, or 0 if the loop has begun no further epoch.
 * `has_restarted_counter` says that a variable of the loop has gone back at the resume, and has only risen since. */
DDL_API ddl_status ddl_check_loop_end(ddl_snapshots* snapshots, uint64_t step, uint64_t steps_into_epoch,
                                      int has_restarted_counter);
/* Reports a step of a loop. If its training had finished before the resume, the call ends the job and fails. */
DDL_API ddl_status ddl_check_step_after_finish(ddl_snapshots* snapshots);
/* Reports that the resumed loop is at a wrong position. If the training has a snapshot, the call ends the job and
 * fails, unless the user allows that. */
DDL_API ddl_status ddl_check_wrong_position(ddl_snapshots* snapshots, const char* what, const char* remedy);

/* The following calls serve the checks that the weights stay finite and that replicas stay equal. */
typedef enum ddl_weights_occasion {
    DDL_WEIGHTS_START = 0, /* The state is loaded, and no step has run yet. */
    DDL_WEIGHTS_LOOK = 1,
    DDL_WEIGHTS_SNAPSHOT = 2, /* A snapshot has begun. */
    DDL_WEIGHTS_END = 3
} ddl_weights_occasion;

typedef enum ddl_drift_cause {
    DDL_DRIFT_EXCUSED = 0, /* A difference is not reported. */
    DDL_DRIFT_UNKNOWN = 1,
    DDL_DRIFT_BYPASS = 2,
    DDL_DRIFT_UNFROZEN = 3
} ddl_drift_cause;

typedef struct ddl_watched_tensor {
    const char* name;
    const char* type;
    const char* piece; /* the tensor's name in the snapshot that is being taken */
    const void* data;
    uint64_t bytes;
    uint64_t device_sum; /* a checksum of a large weight on a GPU, or 0 */
    int is_weight;
    int source;         /* the rank whose copy must equal this one, or -1 */
    int cause;          /* a ddl_drift_cause */
    int is_stored_once; /* whether the snapshot stores one copy for all ranks */
} ddl_watched_tensor;

typedef enum ddl_weights_fact {
    DDL_WEIGHTS_ARE_APART = 0,   /* A snapshot that has begun must store each rank's replica. */
    DDL_WEIGHTS_WANT_REPEAT = 1, /* The snapshot that was just done must be taken again. */
    DDL_WEIGHTS_FOUND_LAST_FINITE =
        2 /* The weights had ceased to be finite after the snapshot that the resume has found. */
} ddl_weights_fact;

/* `is_comparable` is 0 if a replica or its sum is missing. The call never waits for other ranks. */
DDL_API ddl_status ddl_weights_read(ddl_snapshots* snapshots, ddl_weights_occasion occasion,
                                    const ddl_watched_tensor* tensors, size_t count, int is_comparable);
DDL_API int ddl_weights_holds(ddl_snapshots* snapshots, ddl_weights_fact fact);

#ifdef __cplusplus
}
#endif

#endif
