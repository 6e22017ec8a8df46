// One thread drives `count` GPUs of its process, and puts their collectives into one NCCL group.
#include <ddlaunch/nccl.hpp>
#include <vector>

#include "replica.h"

void train_in_a_group(ddlaunch::Round& round, int count) {
    auto comms = ddlaunch::nccl::make_communicators(round, count);
    std::vector<Replica> replicas;
    for (const auto& comm : comms) {
        replicas.emplace_back(comm.device());
    }
    for (int step = 0; step < steps; ++step) {
        for (Replica& r : replicas) {
            r.backward();
        }
        ncclGroupStart();
        for (std::size_t i = 0; i < comms.size(); ++i) {
            Replica& r = replicas[i];
            comms[i].call("all-reduce", [&](ncclComm_t c) {
                return ncclAllReduce(r.gradient, r.gradient, r.size, ncclFloat, ncclSum, c, r.stream);
            });
        }
        ncclGroupEnd();  // if it fails, the next wait throws
        for (std::size_t i = 0; i < comms.size(); ++i) {
            comms[i].wait(replicas[i].stream, std::chrono::seconds(60));
        }
        for (Replica& r : replicas) {
            r.update();
        }
    }
}
