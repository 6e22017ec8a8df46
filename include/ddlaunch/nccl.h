/* Creates a plain NCCL communicator for the ranks of a job. It can be used from C99, C++14 and nvcc.
 *
 *   ncclComm_t comm;
 *   ddl_exit_on_error(ddl_nccl_init(&comm, NULL));
 *
 * The call replaces cudaSetDevice, ncclGetUniqueId, the broadcast of the id and ncclCommInitRank. The program links
 * the small library libddlaunch_bootstrap (or libddlaunch_worker, which contains it), libnccl (2.18 or newer) and the
 * CUDA runtime. ddl_last_error() has the text of a failure.
 *
 * A program that opens NCCL with dlopen defines DDL_NCCL_DLOPEN in all its files, and first passes dlopen's handle to
 * ddl_nccl_use_library(). It then links neither libnccl nor the CUDA runtime, and never closes that handle.
 *
 * To change options, start from `ddl_nccl_options options = DDL_NCCL_OPTIONS_INIT;`. nccl.hpp explains how ranks share
 * a device, and how to check the results of collectives in an elastic round. */
#ifndef DDLAUNCH_NCCL_H
#define DDLAUNCH_NCCL_H

#include <ddlaunch/ddlaunch.h>
#include <ddlaunch/detail/nccl_binding.h>

typedef struct ddl_nccl_options {
    /* The name appears in errors and in NCCL's log. Calls from concurrent threads need different names. */
    const char* name;
    /* The time limit for the other ranks to arrive. NCCL's initialisation then gets the same time again. */
    int64_t timeout_ms;
    /* These split the ranks as ncclCommSplit does: the ranks with the same colour form a communicator, ordered by key.
     * With DDL_NCCL_ALL_RANKS all ranks form one communicator. A rank with DDL_NCCL_NO_COLOUR gets NULL. */
    int colour, key;
    /* The CUDA device. -1 selects the device of the local rank, or the only device that this rank sees. */
    int device;
    /* If this is 1, several ranks may use the same device. */
    int share_devices;
    /* How many ranks share one bootstrap root (one ncclUniqueId) during initialisation. 0 selects the default. */
    int ranks_per_root;
    /* The configuration that is passed to NCCL. NULL selects NCCL's defaults. */
    const ncclConfig_t* config;
} ddl_nccl_options;

#define DDL_NCCL_OPTIONS_INIT \
    { "world", DDL_DEFAULT, DDL_NCCL_ALL_RANKS, 0, -1, 0, 0, NULL }

/* Converts `options`, which may be NULL, into a request for the library. The request may point to `defaults`, which
 * must therefore outlive it. */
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

/* Selects this rank's device and creates its communicator. Every rank of the job must call it; without a launcher, this
 * process is the only rank. `options` may be NULL. The program owns the communicator, and frees it with ncclCommDestroy
 * or ncclCommAbort. After DDL_TIMEOUT, ddl_last_error() names the missing ranks, and the call may be repeated. */
static inline ddl_status ddl_nccl_init(ncclComm_t* comm, const ddl_nccl_options* options) {
    return ddl_bound_request(comm, 0, NULL, options);
}

/* Like ddl_nccl_init(), but for the ranks of a round of ddl_run_elastic(). When the round breaks, this call fails, and
 * the communicator's kernels and blocked calls end (NCCL 2.22 or newer). The handle stays valid, but the results of its
 * collectives are garbage, so check ddl_round_broken() before you keep a result. The round refers to the communicator,
 * so free it with ddl_nccl_destroy(), not with NCCL's calls. */
static inline ddl_status ddl_nccl_init_in_round(ncclComm_t* comm, ddl_round* round, const ddl_nccl_options* options) {
    return ddl_bound_request(comm, 1, round, options);
}

/* Creates one communicator in which this process has `count` ranks, one for each of its devices, and stores their
 * handles in `comms`. make_communicators() in nccl.hpp has the details. `devices` may be NULL. The call behaves like
 * ddl_nccl_init_in_round() if `round` is given, and like ddl_nccl_init() if `round` is NULL. */
static inline ddl_status ddl_nccl_init_devices(ncclComm_t* comms, int count, const int* devices, ddl_round* round,
                                               const ddl_nccl_options* options) {
    const ncclConfig_t config = NCCL_CONFIG_INITIALIZER;
    const ddl_nccl_request request = ddl_bound_options(options, &config);
    return ddl_nccl_init_devices_with(ddl_bound_calls(), &request, count, devices, round, comms);
}

/* Registers a blocking communicator that the program has created or split itself, so that it behaves like one from
 * ddl_nccl_init_in_round(). `comm` may be NULL. If `round` is NULL, the only effect is that ddl_nccl_wait() accepts the
 * communicator. Either way, free it with ddl_nccl_destroy(). Any thread may call this function. */
static inline ddl_status ddl_nccl_adopt(ncclComm_t comm, ddl_round* round) {
    return ddl_nccl_adopt_with(ddl_bound_calls(), comm, round);
}

/* Waits for `stream` like cudaStreamSynchronize, but with a time limit. `comm` must have been created in a round or
 * passed to ddl_nccl_adopt(). DDL_OK means that the results on the stream are valid. After DDL_TIMEOUT or an error of
 * NCCL, all of the process's communicators that were created in a round or adopted are aborted. */
static inline ddl_status ddl_nccl_wait(ncclComm_t comm, cudaStream_t stream, int64_t timeout_ms) {
    return ddl_nccl_wait_with(DDL_CUDA_FUNCTION(query_stream), comm, stream, timeout_ms);
}

/* Destroys any communicator like ncclCommDestroy, but with a time limit. `comm` may be NULL. The communicator is
 * aborted instead if its round is broken (DDL_OK) or the limit passes (DDL_TIMEOUT). The handle is invalid afterwards,
 * whatever the result. With the timeout DDL_DEFAULT, the call returns after two seconds at most and a background thread
 * finishes the work, so that a rank that is the only one to fail can still exit. A process that exits with 0 waits for
 * that thread. */
static inline ddl_status ddl_nccl_destroy(ncclComm_t comm, int64_t timeout_ms) {
    return ddl_nccl_destroy_with(ddl_bound_calls(), comm, timeout_ms);
}

#endif
