/* Defines the table of function pointers through which ddlaunch's worker library calls NCCL and CUDA.
 *
 * The library links neither of them. The program fills in the table (nccl_binding.h), so the calls go to the program's
 * own NCCL and CUDA runtime, static or shared. The int results are values of ncclResult_t or cudaError_t. */
#ifndef DDLAUNCH_DETAIL_NCCL_CALLS_H
#define DDLAUNCH_DETAIL_NCCL_CALLS_H

#include <ddlaunch/ddlaunch.h>

#ifdef __cplusplus
extern "C" {
#endif

struct ncclComm;

typedef struct ddl_nccl_calls {
    int (*version)(int* version);
    int (*unique_id)(void* id);
    /* Creates a communicator. `ids` holds `roots` values of ncclUniqueId, one for each bootstrap root. `name` is never
     * freed, so NCCL may keep the pointer. */
    int (*init)(struct ncclComm** comm, int ranks, int rank, int roots, void* ids, const void* config,
                const char* name);
    int (*async_error)(struct ncclComm* comm, int* state);
    int (*device_of)(struct ncclComm* comm, int* device);
    int (*finalize)(struct ncclComm* comm);
    int (*destroy)(struct ncclComm* comm);
    int (*abort)(struct ncclComm* comm);
    int (*group_start)(void);
    int (*group_end)(void);
    const char* (*error_text)(int result);
    const char* (*last_error)(void);

    int (*device_count)(int* count);
    int (*get_device)(int* device);
    int (*set_device)(int device);
    /* Writes 16 bytes of UUID, followed by the PCI bus id as text. */
    int (*identify_device)(int device, char* identity, int size);
    const char* (*cuda_error_text)(int result);
} ddl_nccl_calls;

/* Holds the members of ddl_nccl_options (<ddlaunch/nccl.h>) in a form that needs none of NCCL's types. */
typedef struct ddl_nccl_request {
    const char* name;
    int64_t timeout_ms;
    int colour, key;
    int device, share_devices, ranks_per_root;
    const void* config;
    size_t config_size;
} ddl_nccl_request;

#define DDL_NCCL_NO_COLOUR (-1)
#define DDL_NCCL_ALL_RANKS (-2)

/* Implements ddl_nccl_init() and ddl_nccl_init_in_round(). `round` is used only if `in_round` is not 0. */
DDL_API ddl_status ddl_nccl_init_with(const ddl_nccl_calls* calls, const ddl_nccl_request* request, int in_round,
                                      ddl_round* round, struct ncclComm** comm);
DDL_API ddl_status ddl_nccl_destroy_with(const ddl_nccl_calls* calls, struct ncclComm* comm, int64_t timeout_ms);
DDL_API ddl_status ddl_nccl_init_devices_with(const ddl_nccl_calls* calls, const ddl_nccl_request* request, int count,
                                              const int* devices, ddl_round* round, struct ncclComm** comms);
DDL_API ddl_status ddl_nccl_adopt_with(const ddl_nccl_calls* calls, struct ncclComm* comm, ddl_round* round);
DDL_API ddl_status ddl_nccl_wait_with(int (*query)(void* stream), struct ncclComm* comm, void* stream,
                                      int64_t timeout_ms);

/* These calls serve programs that define DDL_NCCL_DLOPEN. ddl_nccl_use_library() takes the handle that dlopen has
 * returned for libnccl, and fails if there is no CUDA driver. Until it has succeeded, ddl_loaded_nccl_function()
 * returns NULL for every name. */
DDL_API ddl_status ddl_nccl_use_library(void* library);
typedef void (*ddl_function)(void);
DDL_API ddl_function ddl_loaded_nccl_function(const char* name);
/* These functions implement the CUDA calls of ddl_nccl_calls with the driver API, for programs that do not link the
 * CUDA runtime. */
DDL_API int ddl_driver_device_count(int* count);
DDL_API int ddl_driver_get_device(int* device);
DDL_API int ddl_driver_set_device(int device);
DDL_API int ddl_driver_identify_device(int device, char* identity, int size);
DDL_API int ddl_driver_query_stream(void* stream);
DDL_API const char* ddl_driver_cuda_error_text(int result);

#ifdef __cplusplus
}
#endif

#endif
