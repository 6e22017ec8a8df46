/* One thread drives two GPUs in C.
 *
 * Without ddl_run_elastic(), pass NULL as the round of ddl_nccl_init_devices(). ddl_nccl_wait() then works only after
 * ddl_nccl_adopt().
 *
 * A plain NCCL call can also fail when the round breaks. If your macro for NCCL's errors exits or aborts, make it
 * return instead. Otherwise a worker that could have stayed exits, and must be restarted. */
#include <ddlaunch/nccl.h>

#include "replica.h"

int train_on_two_gpus(ddl_round* round, void* context) {
    ncclComm_t comms[2];
    replica r[2];
    ddl_status status = ddl_nccl_init_devices(comms, 2, NULL, round, NULL);
    if (status != DDL_OK) {
        return ddl_round_failed(round, ddl_last_error(), 0);
    }
    for (int i = 0; i < 2; ++i) {
        make_replica(&r[i], ddl_round_world(round)->local_rank * 2 + i);
    }
    for (int step = 0; step < steps && status == DDL_OK; ++step) {
        for (int i = 0; i < 2; ++i) {
            backward(&r[i]);
        }
        ncclGroupStart();
        for (int i = 0; i < 2; ++i) {
            ncclAllReduce(r[i].gradient, r[i].gradient, r[i].size, ncclFloat, ncclSum, comms[i], r[i].stream);
        }
        if (ncclGroupEnd() != ncclSuccess) {
            status = DDL_FAILED;
        }
        for (int i = 0; i < 2 && status == DDL_OK; ++i) {
            status = ddl_nccl_wait(comms[i], r[i].stream, 60000);
        }
        for (int i = 0; i < 2 && status == DDL_OK; ++i) {
            update(&r[i]);
        }
    }
    if (status != DDL_OK) {
        ddl_round_failed(round, status == DDL_TIMEOUT ? ddl_last_error() : "NCCL has failed", 0);
    }
    for (int i = 0; i < 2; ++i) {
        ddl_nccl_destroy(comms[i], DDL_DEFAULT);
    }
    for (int i = 0; i < 2; ++i) {
        free_replica(&r[i]);
    }
    return status != DDL_OK;
}
