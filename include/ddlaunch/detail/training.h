/* What the Python package tells the library about a training, beyond <ddlaunch/snapshots.h>: which one it is, and how
 * a resume has compared with the run before it. Programs do not use it directly.
 *
 * The calls are for the thread that takes the snapshots. Texts that they return are valid until their next call. */
#ifndef DDLAUNCH_DETAIL_TRAINING_H
#define DDLAUNCH_DETAIL_TRAINING_H

#include <ddlaunch/snapshots.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef enum ddl_training_fact {
    DDL_FACT_ARGUMENT = 0, /* the next one of the command, which begins with the program */
    DDL_FACT_MODEL = 1,  /* a digest of the state's shapes; without an identity, the command then names the training */
    DDL_FACT_CALL = 2,   /* is ignored */
    DDL_FACT_MODULE = 3, /* NAME=PATH of a module that belongs to the program; also after the resume */
    DDL_FACT_SETTINGS = 4, /* the path of a file that the program has read */
    DDL_FACT_OUTPUT = 5,   /* the path of a file that it has written; also after the resume */
    DDL_FACT_CHECKPOINT =
        6, /* the path that the user has named; empty: the program has loaded one whose path is unknown */
    DDL_FACT_LEGACY_IDENTITY = 7, /* under which release 0.3.0 has kept this training's snapshots */
    DDL_FACT_REMARKS = 8,         /* any text, for the record; after ddl_snapshots_choose() */
    /* NAME=TEXT of something that may tell this training from the launch's others. NAME is "shapes", "settings",
     * "data", "directory", or for the freshly built state "values" or "tensors". */
    DDL_FACT_TRAIT = 9,
    DDL_FACT_VARIABLE = 10, /* the name of an environment variable that the program has read; also after the resume */
    /* A text that describes all that a resume would overwrite. After the resume, and before the load, it describes
     * what has been built since. That call fails if a changed variable has made a difference. */
    DDL_FACT_FRESH_STATE = 11
} ddl_training_fact;

/* All ranks learn `is_finished`, and only rank 0 the rest. */
typedef struct ddl_training_choice {
    int is_finished; /* the process is to exit with 0, as --resume=latest asks */
    int is_new;
    int is_of_release_0_3;
    int is_directory_used_by_others; /* since this training's last round */
    int goes_back;                   /* to the step that --resume names */
    const char* remarks;
} ddl_training_choice;

typedef enum ddl_resume_check { DDL_UNCHECKED = 0, DDL_EXACT = 1, DDL_DIFFERED = 2 } ddl_resume_check;

/* Only what rank 0 says counts. */
DDL_API ddl_status ddl_snapshots_describe(ddl_snapshots* snapshots, ddl_training_fact fact, const char* value);
/* The first half of ddl_snapshots_resume(), for a caller that needs the choice before the second. */
DDL_API ddl_status ddl_snapshots_choose(ddl_snapshots* snapshots, ddl_training_choice* choice, int64_t timeout_ms);

/* The next calls report facts to the Lifecycle (src/state/training/lifecycle.hpp), which explains them and their
 * answers. All ranks make them. */
typedef enum ddl_checkpoint_kind {
    DDL_CHECKPOINT_EXACT = 0,
    DDL_CHECKPOINT_INEXACT = 1,
    DDL_CHECKPOINT_PARTIAL = 2
} ddl_checkpoint_kind;
typedef struct ddl_lifecycle_order {
    int loads;
    int is_finished;
    int is_checked;
    int takes_snapshot;
    int allows_new_state;
} ddl_lifecycle_order;
DDL_API uint64_t ddl_lifecycle_oldest_step(uint64_t checkpoint_step, ddl_checkpoint_kind kind);
DDL_API ddl_status ddl_lifecycle_start(ddl_snapshots* snapshots, int is_last_snapshot, int64_t checkpoint_lead,
                                       ddl_lifecycle_order* order);
DDL_API void ddl_lifecycle_step(ddl_snapshots* snapshots);
DDL_API int ddl_lifecycle_wants_last_snapshot(ddl_snapshots* snapshots);
DDL_API void ddl_lifecycle_leave(ddl_snapshots* snapshots);
/* For rank 0, after ddl_snapshots_choose(). 1: the call is to end at the step where the program left it before. */
DDL_API int ddl_lifecycle_repeats_stop(ddl_snapshots* snapshots);

/* The next four calls serve the Python package of 0.4.0. check.h has replaced them.
 * This one adds a line to what this rank has seen since the last snapshot was begun or loaded. */
DDL_API void ddl_snapshots_observe(ddl_snapshots* snapshots, const char* line);
/* The lines that this rank has added to the loaded snapshot in earlier rounds, as far as this node has them. */
DDL_API const char* ddl_snapshots_observed(ddl_snapshots* snapshots);
DDL_API void ddl_snapshots_report_check(ddl_snapshots* snapshots, ddl_resume_check check, const char* line);
/* 1: a difference must end the job (--strict). */
DDL_API int ddl_is_launch_strict(void);

/* The wrapping sum of the 64-bit words in a stretch of a part's bytes. */
typedef struct ddl_expected_sum {
    uint64_t offset;
    uint64_t size;
    uint64_t sum;
} ddl_expected_sum;
/* Call it between begin and done. If a copy in the background yields other sums, the snapshot fails, and later ones
 * are copied at once. */
DDL_API ddl_status ddl_snapshots_expect_sums(ddl_snapshots* snapshots, ddl_snapshot_part part,
                                             const ddl_expected_sum* sums, size_t count);

/* Lets the program go on after its next snapshot, even before a planned stop, until it calls the second function. */
DDL_API void ddl_snapshots_delay_stop(ddl_snapshots* snapshots);
DDL_API ddl_status ddl_snapshots_allow_stop(ddl_snapshots* snapshots);

/* These correct the cost that sets the pace. The first adds the caller's work for the check of resumes. The second
 * takes off a wait for the device's queue after ddl_snapshots_due(). */
DDL_API void ddl_snapshots_add_check_time(ddl_snapshots* snapshots, int64_t nanoseconds);
DDL_API void ddl_snapshots_exclude_wait(ddl_snapshots* snapshots, int64_t nanoseconds);

/* Lets Ctrl-C end the waits of Python's main thread. The struct must live as long as the process. */
typedef struct ddl_python_signals {
    int (*is_running)(void); /* the others are called only while the interpreter is */
    int (*has_default_handler)(void);
    int (*take_sigint)(void); /* 0: none is pending */
    void (*put_back_sigint)(void);
} ddl_python_signals;
DDL_API void ddl_use_python_signals(const ddl_python_signals* python);

/* Has the agent print a line and write it to --events. Any thread may call. */
DDL_API void ddl_tell_user(int is_warning, const char* line);

#ifdef __cplusplus
}
#endif

#endif
