#include "ddlaunch/worker.hpp"

#include "base/slurm_step.hpp"
#include "base/text.hpp"
#include "worker/library_note.hpp"
#include "worker/store_host.hpp"
#include "worker/world_sources.hpp"
#include "worker/world_variables.hpp"

namespace ddlaunch {
namespace {

using namespace ddl::worker;

void take_agent_record(World& world) {
    world.generation = static_cast<std::uint64_t>(number_or("DDLAUNCH_GENERATION", 0, 0, INT64_MAX));
    world.restart_count = static_cast<int>(number_or("TORCHELASTIC_RESTART_COUNT", 0, 0, INT32_MAX));
    world.max_restarts = static_cast<int>(number_or("TORCHELASTIC_MAX_RESTARTS", 0, 0, INT32_MAX));
    world.state_source = static_cast<int>(number_or("DDLAUNCH_STATE_SOURCE", -1, -1, INT32_MAX));
    world.job_id = variable("TORCHELASTIC_RUN_ID").value_or(text_of(ddl::kRunIdVariable));
    world.store_is_served = variable("TORCHELASTIC_USE_AGENT_STORE") == "True";
}

// The variables that DeepSpeed's launcher names differently from torchrun.
struct NodeVariables {
    const char* workers = "LOCAL_WORLD_SIZE";
    const char* node = "GROUP_RANK";
    const char* nodes = "GROUP_WORLD_SIZE";
};

World from_agent(const NodeVariables& names = {}) {
    constexpr const char* kAdvice = "start the program with ddlaunch or torchrun, or unset them all";
    need_all({"RANK", "WORLD_SIZE", "LOCAL_RANK", names.workers, names.node, "MASTER_ADDR", "MASTER_PORT"}, kAdvice);
    World world;
    take_ranks({"RANK", "WORLD_SIZE", "LOCAL_RANK", names.workers}, world);
    world.source = variable("DDLAUNCH_GENERATION") ? WorldSource::kDdlaunch : WorldSource::kTorchrun;
    world.node = static_cast<int>(number(names.node, 0, INT32_MAX));
    world.nodes = static_cast<int>(number_or(names.nodes, 0, 0, INT32_MAX));
    if (world.nodes > 0) {
        world.node = below(names.node, names.nodes, world.nodes);
    }
    take_agent_record(world);
    static_cast<void>(take_master(world, kAdvice));
    if (world.store_is_served) {
        world.master_port =
            static_cast<std::uint16_t>(number_or(ddl::kServedPortVariable, world.master_port, 1, UINT16_MAX));
    }
    return world;
}

// The only process of Accelerate's line has an agent, but neither a rank's variables nor a master.
World of_lone_worker() {
    World world;
    world.source = WorldSource::kDdlaunch;
    take_agent_record(world);
    return world;
}

World from_plain_environment() {
    constexpr const char* kAdvice = "start the program with ddlaunch or torchrun, or set or unset them all";
    need_all({"RANK", "WORLD_SIZE", "MASTER_ADDR", "MASTER_PORT"}, kAdvice);
    World world;
    world.launched = true;
    world.source = WorldSource::kEnvironment;
    world.world_size = static_cast<int>(number("WORLD_SIZE", 1, INT32_MAX));
    world.rank = below("RANK", "WORLD_SIZE", world.world_size);
    world.node = world.rank;
    world.nodes = world.world_size;
    static_cast<void>(take_master(world, kAdvice));
    return world;
}

// Its store is closed, and would be waited for until the timeout.
void refuse_past_round(const World& world) {
    const auto current = static_cast<std::uint64_t>(ddl::parse_integer(text_of("DDLAUNCH_GENERATION")).value_or(0));
    const bool moved =
        text_of("MASTER_PORT") != std::to_string(world.master_port) || text_of("MASTER_ADDR") != world.master_addr;
    if (world.source == WorldSource::kDdlaunch && world.generation < current && moved) {
        throw StoreError(StoreErrc::kInvalid, "store: this World belongs to round " + std::to_string(world.generation) +
                                                  ", which is over; use the World of the current round");
    }
}

}  // namespace

const char* version() noexcept {
    return DDLAUNCH_VERSION;
}

World World::from_environment() {
    if (variable("GROUP_RANK")) {
        return from_agent();
    }
    if (variable("DDLAUNCH_GENERATION") && variable("CROSS_RANK")) {
        return from_agent({"LOCAL_SIZE", "CROSS_RANK", "CROSS_SIZE"});
    }
    if (variable("DDLAUNCH_LONE_WORKER") && variable("WORLD_SIZE").value_or("1") == "1") {
        return of_lone_worker();
    }
    if (variable("LOCAL_WORLD_SIZE")) {  // Accelerate also sets it inside the two kinds of worker above
        return from_agent();
    }
    if (in_slurm_step()) {
        return from_slurm();
    }
    if (under_open_mpi()) {
        return from_open_mpi();
    }
    if (under_mpich()) {
        return from_mpich();
    }
    if (variable("LOCAL_RANK")) {
        return from_agent();
    }
    if (any_of({"RANK", "WORLD_SIZE"})) {
        return from_plain_environment();
    }
    refuse_unknown_size();
    return World();
}

Store World::connect_store(const StoreOptions& options) const {
    if (!launched && world_size != 1) {
        throw StoreError(StoreErrc::kInvalid, "store: a world of several ranks has no store without a launcher");
    }
    if (!launched) {
        return {"127.0.0.1", host_own_store(), options};
    }
    refuse_past_round(*this);
    const Deadline deadline(options.connect_timeout);
    if (hosts_store(*this)) {
        host_store(*this, deadline);
    }
    StoreOptions rest = options;
    rest.connect_timeout = deadline.left();
    Store store(master_addr, master_port, rest);
    if (master_derived && !store_is_served) {
        check_whose_store(*this, store, deadline);
    }
    return store;
}

}  // namespace ddlaunch
