// Splits a communicator with ncclCommSplit, and registers the new one with the round. When the round breaks, the
// library then aborts that communicator too.
// In C, call ddl_nccl_adopt(part, round), and later ddl_nccl_destroy().
//
// - Your code may go on using the handle, but remove its ncclCommFinalize, ncclCommDestroy and ncclCommAbort.
// - Do not call ncclCommAbort in on_broken(). It frees the handle, and the training thread crashes at its next call.
// - Nothing can interrupt your own ncclCommInitRank, so prefer a split of the round's communicator.
// - If one thread drives several GPUs, split their communicators in one NCCL group, and adopt the parts after
//   ncclGroupEnd. Do not close() those parts, because in a newer NCCL closing the first waits for the second. Let their
//   destructors close them, or in C call ddl_nccl_destroy(part, DDL_DEFAULT).
#include <ddlaunch/nccl.hpp>

ddlaunch::nccl::Communicator split(ddlaunch::Round& round, ddlaunch::nccl::Communicator& all, int colour) {
    ncclComm_t part = nullptr;
    all.call("split", [&](ncclComm_t c) { return ncclCommSplit(c, colour, all.rank(), &part, nullptr); });
    return ddlaunch::nccl::adopt(round, part);
}
