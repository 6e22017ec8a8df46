/* A plain NCCL communicator for the ranks of a job, from C99, C++14 or nvcc.
 *
 *   ncclComm_t comm;
 *   ddl_exit_on_error(ddl_nccl_init(&comm, NULL));
 *
 * The call replaces cudaSetDevice, ncclGetUniqueId, the broadcast of the id and ncclCommInitRank. The program links
 * libddlaunch_worker, libnccl (2.18 or newer) and the CUDA runtime. ddl_last_error() has the text of a failure.
 *
 * A program that opens NCCL with dlopen defines DDL_NCCL_DLOPEN in all its files, and first passes dlopen's handle to
 * ddl_nccl_use_library(). It then links neither libnccl nor the CUDA runtime, and never closes that handle.
 *
 * For other than the default options, start from `ddl_nccl_options options = DDL_NCCL_OPTIONS_INIT;`. nccl.hpp says how
 * ranks share a device, and how a round checks its results. */
#ifndef DDLAUNCH_NCCL_H
#define DDLAUNCH_NCCL_H

#include <ddlaunch/ddlaunch.h>
#include <ddlaunch/detail/nccl_binding.h>

typedef struct ddl_nccl_options {
    const char* name;   /* for errors and NCCL's log; calls from concurrent threads need different names */
    int64_t timeout_ms; /* for the other ranks to come, and again for NCCL to initialise */
    /* DDL_NCCL_ALL_RANKS, or as for ncclCommSplit: the ranks of one colour form a communicator, ordered by key, and
     * DDL_NCCL_NO_COLOUR gets NULL. */
    int colour, key;
    int device;                 /* -1: the device of the local rank, or the only one that this rank sees */
    int share_devices;          /* 1: several ranks may use one device */
    int ranks_per_root;         /* 0: the default; see nccl.hpp */
    const ncclConfig_t* config; /* NULL: NCCL's defaults */
} ddl_nccl_options;

#define DDL_NCCL_OPTIONS_INIT \
    { "world", DDL_DEFAULT, DDL_NCCL_ALL_RANKS, 0, -1, 0, 0, NULL }

/* `defaults` has to outlive the result. */
static inline ddl_nccl_request ddl_bound_options(const ddl_nccl_options* options, const ncclConfig_t* defaults) {
    const ddl_nccl_options usual = DDL_NCCL_OPTIONS_INIT;
    const ddl_nccl_options* given = options ? options : &usual;
    const ddl_nccl_request request = {
        given->name,     given->timeout_ms,    given->colour,         given->key,
        given->device,   given->share_devices, given->ranks_per_root, given->config ? given->config : defaults,
        sizeof *defaults};
    return request;
}

static inline ddl_status ddl_bound_request(ncclComm_t* comm, int in_round, ddl_round* round,
                                           const ddl_nccl_options* options) {
    const ncclConfig_t config = NCCL_CONFIG_INITIALIZER;
    const ddl_nccl_request request = ddl_bound_options(options, &config);
    return ddl_nccl_init_with(ddl_bound_calls(), &request, in_round, round, comm);
}

/* Selects this rank's device and makes its communicator. Every rank of the job calls it; without a launcher the job is
 * this process. `options` may be NULL. The program owns the communicator, and ends it with ncclCommDestroy or
 * ncclCommAbort. After DDL_TIMEOUT the text names the ranks that were waited for, and the call may be repeated. */
static inline ddl_status ddl_nccl_init(ncclComm_t* comm, const ddl_nccl_options* options) {
    return ddl_bound_request(comm, 0, NULL, options);
}

/* The same for a round of ddl_run_elastic. When the round breaks, this call fails, and the communicator's kernels and
 * blocked calls end (NCCL 2.22 or newer). The handle stays valid, but results are garbage: check ddl_round_broken()
 * before keeping one. The round refers to the communicator, so end it with ddl_nccl_destroy(), not with NCCL's calls.
 */
static inline ddl_status ddl_nccl_init_in_round(ncclComm_t* comm, ddl_round* round, const ddl_nccl_options* options) {
    return ddl_bound_request(comm, 1, round, options);
}

/* For a process that drives `count` devices: fills `comms` with its ranks of one communicator, as make_communicators()
 * in nccl.hpp describes. `devices` may be NULL. With a `round` it is like ddl_nccl_init_in_round(), and with NULL like
 * ddl_nccl_init(). */
static inline ddl_status ddl_nccl_init_devices(ncclComm_t* comms, int count, const int* devices, ddl_round* round,
                                               const ddl_nccl_options* options) {
    const ncclConfig_t config = NCCL_CONFIG_INITIALIZER;
    const ddl_nccl_request request = ddl_bound_options(options, &config);
    return ddl_nccl_init_devices_with(ddl_bound_calls(), &request, count, devices, round, comms);
}

/* Treats a blocking communicator that the program has made or split like one of ddl_nccl_init_in_round(); NULL is fine.
 * Without a `round` it only allows ddl_nccl_wait(). Either way, end it with ddl_nccl_destroy(). Any thread. */
static inline ddl_status ddl_nccl_adopt(ncclComm_t comm, ddl_round* round) {
    return ddl_nccl_adopt_with(ddl_bound_calls(), comm, round);
}

/* cudaStreamSynchronize with a time limit, for a communicator that is of a round or adopted. DDL_OK: the results on the
 * stream are valid. After DDL_TIMEOUT or an error of NCCL, all such communicators of the process are aborted. */
static inline ddl_status ddl_nccl_wait(ncclComm_t comm, cudaStream_t stream, int64_t timeout_ms) {
    return ddl_nccl_wait_with(DDL_CUDA_FUNCTION(query_stream), comm, stream, timeout_ms);
}

/* ncclCommDestroy with a time limit, for any communicator; NULL is fine. It aborts the communicator instead if its
 * round is broken (DDL_OK) or the limit passes (DDL_TIMEOUT). The handle is invalid afterwards, whatever the result.
 * With DDL_DEFAULT it leaves the closing to a thread after two seconds, so that a rank that fails alone can end. A
 * process that exits with 0 waits for that thread. */
static inline ddl_status ddl_nccl_destroy(ncclComm_t comm, int64_t timeout_ms) {
    return ddl_nccl_destroy_with(ddl_bound_calls(), comm, timeout_ms);
}

#endif
