/* Fills the table of nccl_calls.h with the NCCL and the CUDA runtime that the program is built with or has loaded.
 *
 * Valid as C99, C++14 and under nvcc. Included by <ddlaunch/nccl.h> and <ddlaunch/nccl.hpp>. */
#ifndef DDLAUNCH_DETAIL_NCCL_BINDING_H
#define DDLAUNCH_DETAIL_NCCL_BINDING_H

#include <cuda_runtime_api.h>
#include <ddlaunch/detail/nccl_calls.h>
#include <nccl.h>
#include <string.h>

#if NCCL_VERSION_CODE < 21800
#error "ddlaunch needs NCCL 2.18 or newer"
#endif

#ifdef __cplusplus
extern "C" {
#endif

#ifdef DDL_NCCL_DLOPEN
#define DDL_NCCL_FUNCTION(name) ((__typeof__(&name))ddl_loaded_nccl_function(#name))
#define DDL_CUDA_FUNCTION(name) ddl_driver_##name
#else
#define DDL_NCCL_FUNCTION(name) (&name)
#define DDL_CUDA_FUNCTION(name) ddl_bound_##name
#endif

/* This declaration is weak, because NCCL added the function in 2.23. Both the library at run time and nccl.h may be
 * older. */
__attribute__((weak)) ncclResult_t ncclCommInitRankScalable(ncclComm_t* comm, int ranks, int rank, int roots,
                                                            ncclUniqueId* ids, ncclConfig_t* config);

static inline int ddl_bound_version(int* version) {
    return (int)DDL_NCCL_FUNCTION(ncclGetVersion)(version);
}
static inline int ddl_bound_unique_id(void* id) {
    return (int)DDL_NCCL_FUNCTION(ncclGetUniqueId)((ncclUniqueId*)id);
}
static inline int ddl_bound_init(ncclComm_t* comm, int ranks, int rank, int roots, void* ids, const void* config,
                                 const char* name) {
    ncclConfig_t named;
    memcpy(&named, config, sizeof named);
#if NCCL_VERSION_CODE >= 22700
    named.commName = named.commName ? named.commName : name;
#else
    (void)name;
#endif
    return (int)(roots > 1
                     ? DDL_NCCL_FUNCTION(ncclCommInitRankScalable)(comm, ranks, rank, roots, (ncclUniqueId*)ids, &named)
                     : DDL_NCCL_FUNCTION(ncclCommInitRankConfig)(comm, ranks, *(ncclUniqueId*)ids, rank, &named));
}
static inline int ddl_bound_async_error(ncclComm_t comm, int* state) {
    ncclResult_t found = ncclSuccess;
    const ncclResult_t result = DDL_NCCL_FUNCTION(ncclCommGetAsyncError)(comm, &found);
    *state = (int)found;
    return (int)result;
}
static inline int ddl_bound_device_of(ncclComm_t comm, int* device) {
    return (int)DDL_NCCL_FUNCTION(ncclCommCuDevice)(comm, device);
}
static inline int ddl_bound_finalize(ncclComm_t comm) {
    return (int)DDL_NCCL_FUNCTION(ncclCommFinalize)(comm);
}
static inline int ddl_bound_destroy(ncclComm_t comm) {
    return (int)DDL_NCCL_FUNCTION(ncclCommDestroy)(comm);
}
static inline int ddl_bound_abort(ncclComm_t comm) {
    return (int)DDL_NCCL_FUNCTION(ncclCommAbort)(comm);
}
static inline int ddl_bound_group_start(void) {
    return (int)DDL_NCCL_FUNCTION(ncclGroupStart)();
}
static inline int ddl_bound_group_end(void) {
    return (int)DDL_NCCL_FUNCTION(ncclGroupEnd)();
}
static inline const char* ddl_bound_error_text(int result) {
    return DDL_NCCL_FUNCTION(ncclGetErrorString)((ncclResult_t)result);
}
static inline const char* ddl_bound_last_error(void) {
    return DDL_NCCL_FUNCTION(ncclGetLastError)(NULL);
}

#ifndef DDL_NCCL_DLOPEN
static inline int ddl_bound_device_count(int* count) {
    return (int)cudaGetDeviceCount(count);
}
static inline int ddl_bound_get_device(int* device) {
    return (int)cudaGetDevice(device);
}
static inline int ddl_bound_set_device(int device) {
    return (int)cudaSetDevice(device);
}
static inline int ddl_bound_identify_device(int device, char* identity, int size) {
    struct cudaDeviceProp properties;
    const cudaError_t result = cudaGetDeviceProperties(&properties, device);
    if (result != cudaSuccess) {
        return (int)result;
    }
    memcpy(identity, &properties.uuid, 16);
    return (int)cudaDeviceGetPCIBusId(identity + 16, size - 16, device);
}
static inline int ddl_bound_query_stream(void* stream) {
    return (int)cudaStreamQuery((cudaStream_t)stream);
}
static inline const char* ddl_bound_cuda_error_text(int result) {
    return cudaGetErrorString((cudaError_t)result);
}
#endif

/* Returns the table of NCCL and CUDA functions. With DDL_NCCL_DLOPEN, it returns NULL until ddl_nccl_use_library() has
 * succeeded. */
static inline const ddl_nccl_calls* ddl_bound_calls(void) {
    static const ddl_nccl_calls calls = {ddl_bound_version,
                                         ddl_bound_unique_id,
                                         ddl_bound_init,
                                         ddl_bound_async_error,
                                         ddl_bound_device_of,
                                         ddl_bound_finalize,
                                         ddl_bound_destroy,
                                         ddl_bound_abort,
                                         ddl_bound_group_start,
                                         ddl_bound_group_end,
                                         ddl_bound_error_text,
                                         ddl_bound_last_error,
                                         DDL_CUDA_FUNCTION(device_count),
                                         DDL_CUDA_FUNCTION(get_device),
                                         DDL_CUDA_FUNCTION(set_device),
                                         DDL_CUDA_FUNCTION(identify_device),
                                         DDL_CUDA_FUNCTION(cuda_error_text)};
#ifdef DDL_NCCL_DLOPEN
    if (!ddl_loaded_nccl_function("ncclGetVersion")) {
        return NULL;
    }
#endif
    return &calls;
}

#ifdef __cplusplus
}
#endif

#endif
