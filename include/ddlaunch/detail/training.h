/* The calls that the Python package needs in addition to <ddlaunch/snapshots.h>. They tell the library which training
 * the program runs, and how it starts and stops. Programs do not use them directly.
 *
 * Only the thread that takes the snapshots may make these calls. A returned string is valid until the next call of the
 * same function. */
#ifndef DDLAUNCH_DETAIL_TRAINING_H
#define DDLAUNCH_DETAIL_TRAINING_H

#include <ddlaunch/snapshots.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef enum ddl_training_fact {
    /* The next argument of the command line. The first argument is the program. */
    DDL_FACT_ARGUMENT = 0,
    /* A digest of the state's shapes. A program that uses the class Snapshots itself gives none. */
    DDL_FACT_MODEL = 1,
    /* NAME=PATH of a Python module that belongs to the program. It may also be reported after the resume. */
    DDL_FACT_MODULE = 2,
    /* The path of a file that the program has read. */
    DDL_FACT_SETTINGS = 3,
    /* The path of a file that the program has written. It may also be reported after the resume. */
    DDL_FACT_OUTPUT = 4,
    /* The path of the checkpoint that the user has named. An empty path means that the program has loaded a checkpoint
     * whose path is unknown. */
    DDL_FACT_CHECKPOINT = 5,
    /* An identity under which release 0.3.0 may have stored this training's snapshots. There may be several. */
    DDL_FACT_LEGACY_IDENTITY = 6,
    /* Any text to store in the training's record. Report it after ddl_snapshots_choose(). */
    DDL_FACT_REMARKS = 7,
    /* NAME=TEXT of a part of the opening state (src/state/format/record.hpp), or of the folder. NAME is "shapes",
     * "optimizer", "groups", "data", "length", "seed", "weights", "numbers", "writes" or "directory". "groups" may
     * also be reported after ddl_snapshots_choose(). */
    DDL_FACT_TRAIT = 8,
    /* The name of an environment variable that the program has read. It may also be reported after the resume. */
    DDL_FACT_VARIABLE = 9,
    /* The caller can load the snapshots that resumable() of releases 0.4.0 to 0.6.0 has stored, although their records
     * name another model. The value is ignored. */
    DDL_FACT_CONTINUES_RESUMABLE = 10,
    /* The seed that ddlaunch has given to this process, as the text that _seed.on_training() returns. */
    DDL_FACT_SEED = 11,
    /* The path of a file that was saved after the process began, but before the program first read it. */
    DDL_FACT_READ_AFTER_SAVE = 12
} ddl_training_fact;

/* The result of ddl_snapshots_choose(), which decides which stored training this call continues. `is_finished` is set
 * on all ranks, and the other members only on rank 0. */
typedef struct ddl_training_choice {
    /* The training has already finished and --resume=latest was given, so the process should exit with 0. */
    int is_finished;
    int is_new;
    int is_of_release_0_3;
    /* Another training has used the snapshot directory since this training's last round. */
    int is_directory_used_by_others;
    /* The training goes back to an earlier step, which --resume names. */
    int goes_back;
    const char* remarks;
} ddl_training_choice;

/* Reports one fact that helps to identify the training. Only the facts from rank 0 are used. */
DDL_API ddl_status ddl_snapshots_describe(ddl_snapshots* snapshots, ddl_training_fact fact, const char* value);
/* Decides which stored training this call continues. This is the first half of ddl_snapshots_resume(), for a caller
 * that needs the decision before it resumes. */
DDL_API ddl_status ddl_snapshots_choose(ddl_snapshots* snapshots, ddl_training_choice* choice, int64_t timeout_ms);

/* The following types and ddl_lifecycle_*() calls wrap the class Lifecycle, which decides how a training starts, stops
 * and finishes. src/state/training/lifecycle.hpp documents the arguments and results. All ranks make these calls. */
typedef struct ddl_lifecycle_order {
    int loads;
    int is_finished;
    int is_checked;
    int takes_snapshot;
    int allows_new_state;
} ddl_lifecycle_order;
DDL_API ddl_status ddl_lifecycle_start(ddl_snapshots* snapshots, int is_last_snapshot, int64_t checkpoint_lead,
                                       ddl_lifecycle_order* order);
DDL_API int ddl_lifecycle_wants_last_snapshot(ddl_snapshots* snapshots);
DDL_API void ddl_lifecycle_leave(ddl_snapshots* snapshots);
/* Returns 1 if the program left this training unfinished in an earlier run, in which case the caller should stop at the
 * same step again. Rank 0 calls it after ddl_snapshots_choose(). */
DDL_API int ddl_lifecycle_repeats_stop(ddl_snapshots* snapshots);

/* The checksum that a range of a snapshot part should have: the sum of its 64-bit words, modulo 2^64. */
typedef struct ddl_expected_sum {
    uint64_t offset;
    uint64_t size;
    uint64_t sum;
} ddl_expected_sum;
/* Sets the checksums against which the background copy is verified. Call it between ddl_snapshots_begin() and
 * ddl_snapshots_done(). If the copied bytes have different sums, the snapshot fails, and later snapshots are copied
 * synchronously. */
DDL_API ddl_status ddl_snapshots_expect_sums(ddl_snapshots* snapshots, ddl_snapshot_part part,
                                             const ddl_expected_sum* sums, size_t count);

/* A planned stop of the job normally comes right after its snapshot. ddl_snapshots_delay_stop() lets the program run on
 * after its next snapshot, until it calls ddl_snapshots_allow_stop(). */
DDL_API void ddl_snapshots_delay_stop(ddl_snapshots* snapshots);
DDL_API ddl_status ddl_snapshots_allow_stop(ddl_snapshots* snapshots);

/* These calls correct the measured cost of a snapshot, from which the library derives how often to take one.
 * ddl_snapshots_add_check_time() adds the time that the caller has spent on the resume check.
 * ddl_snapshots_exclude_wait() subtracts time spent waiting for queued device work after ddl_snapshots_due(). */
DDL_API void ddl_snapshots_add_check_time(ddl_snapshots* snapshots, int64_t nanoseconds);
DDL_API void ddl_snapshots_exclude_wait(ddl_snapshots* snapshots, int64_t nanoseconds);

/* Callbacks through which Ctrl-C can interrupt Python's main thread while it waits in this library. The struct must
 * live as long as the process. */
typedef struct ddl_python_signals {
    /* Returns whether the interpreter is running. The other callbacks are called only while it is. */
    int (*is_running)(void);
    int (*has_default_handler)(void);
    /* Consumes a pending SIGINT. Returns 0 if none is pending. */
    int (*take_sigint)(void);
    void (*put_back_sigint)(void);
} ddl_python_signals;
DDL_API void ddl_use_python_signals(const ddl_python_signals* python);

/* A process that has finished a training calls this just before _exit(code). exit() needs no such call. */
DDL_API void ddl_report_exit(int code);

/* Asks the agent to print `line` and to write it to the --events file. Any thread may call this function. */
DDL_API void ddl_tell_user(int is_warning, const char* line);

#ifdef __cplusplus
}
#endif

#endif
