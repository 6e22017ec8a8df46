/* Loads NCCL at run time, so that the program links neither libnccl nor the CUDA runtime. Define DDL_NCCL_DLOPEN in all
 * files, and call load_nccl() once. You still need the headers of both, and dlsym for your own calls.
 *
 * This also works with <ddlaunch/nccl.hpp>. There, call ncclGroupStart() and ncclGroupEnd() directly, without dlsym.
 * The header forwards them to the loaded library, and gives the group its deadline. */
#define DDL_NCCL_DLOPEN
#include <ddlaunch/nccl.h>
#include <dlfcn.h>

void* load_nccl(void) {
    void* nccl = dlopen("libnccl.so.2", RTLD_NOW);
    ddl_exit_on_error(ddl_nccl_use_library(nccl));
    return nccl;
}
