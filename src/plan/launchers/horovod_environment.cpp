#include "plan/launchers/horovod_environment.hpp"

#include <algorithm>

#include "base/text.hpp"

namespace ddl::plan {

namespace {

struct Cross {
    int rank = 0;
    int size = 1;
};

// Among the workers that have this local rank on their nodes; a node with fewer workers has none.
Cross cross_of(const RankPlace& place, std::string_view node_workers) {
    const std::vector<std::string_view> counts = split(node_workers, ',');
    if (node_workers.empty() || std::ssize(counts) != place.group_world_size) {
        return {place.group_rank, place.group_world_size};
    }
    const auto reaches = [&place](std::string_view count) {
        return parse_integer(count).value_or(0) > place.local_rank;
    };
    return {static_cast<int>(std::count_if(counts.begin(), counts.begin() + place.group_rank, reaches)),
            static_cast<int>(std::count_if(counts.begin(), counts.end(), reaches))};
}

}  // namespace

std::vector<Variable> horovod_environment(const LaunchPlan& plan, const RankPlace& place,
                                          std::string_view node_workers) {
    const std::string rendezvous = "rendezvous";
    const Cross cross = cross_of(place, node_workers);
    // Workers of one node meet under its name, so two nodes must not share one, as two agents on a machine would.
    const std::string number = place.group_world_size > 1 ? "-" + std::to_string(place.group_rank) : "";
    return {{"HOROVOD_HOSTNAME", plan.node_name + number, "host name"},
            {"HOROVOD_RANK", std::to_string(place.rank), rendezvous},
            {"HOROVOD_SIZE", std::to_string(place.world_size), rendezvous},
            {"HOROVOD_LOCAL_RANK", std::to_string(place.local_rank), "index on this node"},
            {"HOROVOD_LOCAL_SIZE", std::to_string(plan.workers), "--nproc-per-node"},
            {"HOROVOD_CROSS_RANK", std::to_string(cross.rank), rendezvous},
            {"HOROVOD_CROSS_SIZE", std::to_string(cross.size), rendezvous},
            {"HOROVOD_GLOO_RENDEZVOUS_ADDR", place.master_addr, rendezvous},
            {"HOROVOD_GLOO_RENDEZVOUS_PORT", std::to_string(place.master_port), rendezvous},
            {"HOROVOD_CPU_OPERATIONS", "gloo", "default"}};
}

}  // namespace ddl::plan
