/* The worker library for C (C99): the same as the C++ headers, which say more.
 *
 * Every call blocks at most its time limit in milliseconds; DDL_DEFAULT stands for 300 s, except in collectives.h.
 * Nothing throws; nothing but ddl_report_error() and ddl_exit_on_error() writes to a terminal. A function that can fail
 * returns a ddl_status; the text of a store's last error is ddl_store_error(). Threads: as in the C++ headers; the
 * calls on one store take turns, but its error text belongs to whoever called last.
 *
 * A NULL where something is needed is DDL_INVALID, and the text names it; a function that returns a pointer returns
 * NULL then, and one that returns nothing does nothing.
 *
 * Release stores, bytes and checkpoints with their _close or _free function. A round's own world and store need none.
 */
#ifndef DDLAUNCH_H
#define DDLAUNCH_H

#include <ddlaunch/version.h>
#include <stddef.h>
#include <stdint.h>

#define DDL_API __attribute__((visibility("default")))
#define DDL_DEFAULT (-1)

#ifdef __cplusplus
extern "C" {
#endif

typedef enum ddl_status {
    DDL_OK = 0,
    DDL_TIMEOUT = 1,     /* the time limit passed; the text names the keys waited for */
    DDL_CONNECTION = 2,  /* no connection could be made, or it was lost */
    DDL_PROTOCOL = 3,    /* the server answered something that no TCPStore says */
    DDL_INVALID = 4,     /* an argument is over a limit, or the call is a mistake */
    DDL_UNSUPPORTED = 5, /* the server is too old for this call */
    DDL_NOT_FOUND = 6,   /* of ddl_store_try_get: there is no such key */
    DDL_ENVIRONMENT = 7, /* the environment names a place in a job only in part */
    DDL_NO_MEMORY = 8,
    DDL_FAILED = 9 /* anything else; of ddl_run_elastic: the function has failed, or the agent is gone */
} ddl_status;

/* The reason of this thread's last call that has returned an error status. Valid until the next one. */
DDL_API const char* ddl_last_error(void);
/* Unless `status` is DDL_OK, prints ddl_last_error(), reports it to the launcher and calls exit(1). Inside
 * ddl_run_elastic(), return ddl_round_failed() instead, so that the process outlives a peer's failure. */
DDL_API void ddl_exit_on_error(ddl_status status);

/* Whose variables a ddl_world was read from; DDL_SOURCE_NONE: nobody's, a world of one. */
typedef enum ddl_source {
    DDL_SOURCE_NONE = 0,
    DDL_SOURCE_DDLAUNCH = 1,
    DDL_SOURCE_TORCHRUN = 2,
    DDL_SOURCE_SLURM = 3,
    DDL_SOURCE_OPEN_MPI = 4,
    DDL_SOURCE_MPICH = 5,
    DDL_SOURCE_ENVIRONMENT = 6
} ddl_source;

typedef struct ddl_world {
    int rank, world_size, local_rank, local_world_size;
    int node, nodes; /* 0 nodes: the launcher doesn't say */
    uint64_t generation;
    int restart_count, max_restarts;
    int state_source; /* the rank whose process has stayed longest; -1: none */
    int launched;     /* 0: started without a launcher, a world of one */
    ddl_source source;
    int store_is_served; /* 0: rank 0 serves it; set it where another part of the program does (worker.hpp) */
    int master_derived;  /* the master was made from the job's number and nodes, not given */
    uint16_t master_port;
    char master_addr[256];
    char job_id[256];
} ddl_world;

/* `message` gets the reason of a failure, cut to its size; it may be NULL. */
DDL_API ddl_status ddl_world_from_environment(ddl_world* world, char* message, size_t message_size);

typedef struct ddl_store ddl_store;

/* Bytes that belong to the caller, followed by a 0 that does not count. */
typedef struct ddl_bytes {
    char* data;
    size_t size;
} ddl_bytes;
DDL_API void ddl_bytes_free(ddl_bytes* bytes);

/* A connection to the store of the world; NULL on failure. Where no launcher serves one, rank 0's first call starts the
 * thread that does, until the process ends: see World::connect_store() in worker.hpp. */
DDL_API ddl_store* ddl_world_connect_store(const ddl_world* world, int64_t timeout_ms, char* message,
                                           size_t message_size);
/* A connection to the store at host:port, which somebody serves; NULL on failure. */
DDL_API ddl_store* ddl_store_open(const char* host, uint16_t port, int64_t timeout_ms, char* message,
                                  size_t message_size);
/* The same connection, with keys below `prefix`; closed by itself. NULL: no memory, or an argument was NULL. */
DDL_API ddl_store* ddl_store_prefixed(const ddl_store* store, const char* prefix);
DDL_API void ddl_store_close(ddl_store* store); /* NULL is fine */
DDL_API const char* ddl_store_error(const ddl_store* store);

DDL_API ddl_status ddl_store_set(ddl_store* store, const char* key, const void* value, size_t size, int64_t timeout_ms);
DDL_API ddl_status ddl_store_get(ddl_store* store, const char* key, ddl_bytes* value, int64_t timeout_ms);
DDL_API ddl_status ddl_store_try_get(ddl_store* store, const char* key, ddl_bytes* value, int64_t timeout_ms);
DDL_API ddl_status ddl_store_add(ddl_store* store, const char* key, int64_t delta, int64_t* sum, int64_t timeout_ms);
DDL_API ddl_status ddl_store_wait(ddl_store* store, const char* const* keys, size_t count, int64_t timeout_ms);
DDL_API ddl_status ddl_store_delete(ddl_store* store, const char* key, int* existed, int64_t timeout_ms);
/* Until all ranks have come. After DDL_TIMEOUT the text names those that are missing, and it may be tried again. */
DDL_API ddl_status ddl_store_barrier_of_rank(ddl_store* store, const char* key, int rank, int world_size,
                                             int64_t timeout_ms);
/* The same for callers without ranks, who are only counted. The two forms do not meet. */
DDL_API ddl_status ddl_store_barrier(ddl_store* store, const char* key, int64_t world_size, int64_t timeout_ms);

/* Why this process fails, for the launcher's report: see report.hpp. Both may be NULL, which says nothing. DDL_FAILED:
 * no launcher asks for it, so it went to stderr. */
DDL_API ddl_status ddl_report_error(const char* message, const char* details);
/* This machine takes no further part in the job; the whole job ends now. Both report `why`, too, and wait 2 s at most.
 * DDL_FAILED: no agent of ddlaunch was reached. */
DDL_API ddl_status ddl_exclude_this_node(const char* why);
DDL_API ddl_status ddl_do_not_retry(const char* why);

/* 1 when a checkpoint is to be written before this step, on all ranks alike; `left_ms` gets the time until the workers
 * are ended in any case, and may be NULL. Some nanoseconds; see checkpoint.hpp for what it asks of the program. */
DDL_API int ddl_checkpoint_requested(uint64_t step, int64_t* left_ms);

typedef struct ddl_round ddl_round;

/* 0: the training is done. Anything else: it has failed, or the round is broken. */
typedef int (*ddl_train)(ddl_round* round, void* context);
typedef void (*ddl_abort)(void* context);

/* Enters `train`, again and again when a peer has died, until it returns 0 in a round that is not broken. One call at a
 * time in a process: another one is DDL_INVALID. Sections that `train` leaves open end with the round.
 * If the round is broken, `train` is called again whatever it returned, so free your communicator before you return. */
DDL_API ddl_status ddl_run_elastic(ddl_train train, void* context, char* message, size_t message_size);
/* For `return ddl_round_failed(round, why, own);` in `train`: the agent hears why. `own` is 1 if no peer can have
 * caused the error, else 0. Returns 1. */
DDL_API int ddl_round_failed(ddl_round* round, const char* why, int own);
DDL_API const ddl_world* ddl_round_world(const ddl_round* round);
/* The round's store, connected at the first call; NULL on failure. Not to be closed. */
DDL_API ddl_store* ddl_round_store(ddl_round* round, int64_t timeout_ms, char* message, size_t message_size);
/* 1 for NULL, too. With NCCL, synchronise and call it in each step before the state is updated: see elastic.hpp. */
DDL_API int ddl_round_broken(const ddl_round* round);
/* The same with the reason in ddl_last_error(). It also fails once after an abort of NCCL that no call has reported. */
DDL_API ddl_status ddl_round_check(const ddl_round* round);
/* `abort` is called once, by another thread, when the round is broken: it must make blocked operations fail. It is
 * not called once `train` has returned. */
DDL_API ddl_status ddl_round_on_broken(ddl_round* round, ddl_abort abort, void* context);
DDL_API void ddl_round_checkpoint_written(ddl_round* round);

/* Signs of life; see progress.hpp for what they cost, for limits and threads. A limit of 0: none. */
DDL_API void ddl_heartbeat(void);
DDL_API void ddl_expect_heartbeats(int64_t within_ms);
/* Sections are left in the opposite order, by the thread that entered them. */
DDL_API void ddl_section_enter(const char* name, int64_t limit_ms);
DDL_API void ddl_section_leave(void);
/* 0: the signal cannot be caught, or there is no agent. */
DDL_API int ddl_enable_stack_dumps(int signal);

#ifdef __cplusplus
}
#endif

#endif
