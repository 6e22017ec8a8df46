// Splits a communicator with NCCL's own call, and hands the part to the round, which then aborts it when it breaks.
// In C, call ddl_nccl_adopt(part, round), and later ddl_nccl_destroy().
//
// - Your code may go on using the handle, but remove its ncclCommFinalize, ncclCommDestroy and ncclCommAbort.
// - Do not call ncclCommAbort in on_broken(). It frees the handle, and the training thread crashes at its next call.
// - Nothing can interrupt your own ncclCommInitRank, so prefer a split of the round's communicator.
// - One thread splits the communicators of several GPUs in one NCCL group, and adopts the parts after ncclGroupEnd.
//   Leave them to their destructors or to DDL_DEFAULT, because in a newer NCCL a close() of the first waits for the
//   second.
#include <ddlaunch/nccl.hpp>

ddlaunch::nccl::Communicator split(ddlaunch::Round& round, ddlaunch::nccl::Communicator& all, int colour) {
    ncclComm_t part = nullptr;
    all.call("split", [&](ncclComm_t c) { return ncclCommSplit(c, colour, all.rank(), &part, nullptr); });
    return ddlaunch::nccl::adopt(round, part);
}
