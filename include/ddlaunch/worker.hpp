// ddlaunch::World: this process's place in its job, read from the environment that its launcher gives: ddlaunch,
// torchrun, srun, Open MPI's or MPICH's mpirun, or whoever sets RANK and WORLD_SIZE.
//
// from_environment() reads environment variables, nothing else; call it before other threads change the environment.
// connect_store() starts a thread in rank 0 where no launcher serves the store, and only there.
#pragma once

#include <cstdint>
#include <stdexcept>
#include <string>

#include <ddlaunch/export.hpp>
#include <ddlaunch/store.hpp>
#include <ddlaunch/version.hpp>

namespace ddlaunch {

// The environment is incomplete or contradicts itself; the text names every variable concerned.
class DDLAUNCH_API EnvironmentError : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

// Whose variables a World was read from; kNone: nobody's, a world of one.
enum class WorldSource { kNone, kDdlaunch, kTorchrun, kSlurm, kOpenMpi, kMpich, kEnvironment };

struct DDLAUNCH_API World {
    int rank = 0;
    int world_size = 1;
    int local_rank = 0;
    int local_world_size = 1;
    int node = 0;                  // GROUP_RANK; 0 with mpirun, which doesn't say
    int nodes = 1;                 // GROUP_WORLD_SIZE; 0 if the launcher doesn't say
    std::uint64_t generation = 0;  // DDLAUNCH_GENERATION; 0 with other launchers
    int restart_count = 0;
    int max_restarts = 0;
    // The lowest rank among the processes that have stayed longest (run_elastic), and with it what it had learned;
    // -1: all processes are fresh. Broadcast state from it.
    int state_source = -1;
    std::string job_id;  // "123.0" (job and step) with srun; empty if the launcher doesn't say
    std::string master_addr;
    std::uint16_t master_port = 0;
    bool master_derived = false;  // both were made from the job's number and nodes (srun, mpirun)
    // The launcher serves the store. Set it to true where another part of the program does (torch.distributed in the
    // same process), else rank 0's connect_store() serves it.
    bool store_is_served = false;
    bool launched = false;  // false: started without a launcher, a world of one
    WorldSource source = WorldSource::kNone;

    // The first of these of which a variable is there must be there whole and fit together; else throws
    // EnvironmentError, which names what is missing. None: a world of one.
    // 1. LOCAL_WORLD_SIZE or GROUP_RANK: RANK, WORLD_SIZE, LOCAL_RANK, MASTER_ADDR and MASTER_PORT with them.
    // 2. A step of srun: SLURM_{JOB_ID,STEP_ID,STEP_NUM_TASKS,STEP_TASKS_PER_NODE,STEP_NODELIST,PROCID,LOCALID,NODEID}.
    //    Not in a batch script, which has SLURM_PROCID=0 too, nor where mpirun has started this process inside a step.
    // 3. OMPI_COMM_WORLD_{RANK,SIZE,LOCAL_RANK,LOCAL_SIZE}.  4. PMI_RANK, PMI_SIZE, MPI_LOCALRANKID, MPI_LOCALNRANKS.
    // 5. RANK, WORLD_SIZE, MASTER_ADDR, MASTER_PORT: one process per node. With LOCAL_RANK as in 1.
    // srun and mpirun name no master: MASTER_ADDR and MASTER_PORT if set. Else, where all ranks are on one node,
    // 127.0.0.1, and with srun on several the first host of the step's list; the port is made from the number of the
    // job (20000 + 4 x ((job x 31 + step) mod 2500); with Open MPI 20000 + 4 x (a hash mod 2500)).
    [[nodiscard]] DDLAUNCH_STRINGS static World from_environment();

    // Connects to the store at master_addr:master_port, waiting for it up to options.connect_timeout. Throws
    // StoreError; kInvalid for the World of a past round. Without a launcher the process serves a store of its own.
    // Where store_is_served is false and the launcher is not ddlaunch, rank 0's first call starts a thread (signals
    // blocked) that serves the store, and every rank should call it. If the address is not this machine's or its port
    // is taken, somebody else is expected to serve there; with master_derived that throws, as does a store that turns
    // out to be another job's. The store lives until rank 0's process ends. At exit() and quick_exit(), and where
    // run_elastic returns, that process waits until the others have left, at most 10 s in all, and not for those who
    // only wait for keys that nobody can set any more. If rank 0 calls _exit() without that wait, or is killed, the
    // other ranks may miss the store's last answers. A child that rank 0 forks without exec keeps the store's port
    // open. The library never writes to another job's store. Under ddlaunch --worker-store=worker, the library starts
    // no store, so the program must start its own.
    //
    // If TORCH_TCPSTORE_TLS_PSK or TORCH_TCPSTORE_TLS_PSK_FILE is set, the library serves and uses the store with TLS,
    // as PyTorch 2.16 does. It still uses a store that has no TLS, unless TORCH_TCPSTORE_TLS_REQUIRE=1. It takes no
    // certificates: with TORCH_TCPSTORE_TLS_CERT it serves a plain store, which PyTorch cannot share.
    [[nodiscard]] DDLAUNCH_STRINGS Store connect_store(const StoreOptions& options = {}) const;
};

static_assert(alignof(World) == alignof(std::uint64_t),
              "include ddlaunch's headers outside #pragma pack, and compile without -fpack-struct");

}  // namespace ddlaunch
