// What a command says about its own job, settled before any platform is asked: how many nodes, and where they meet.
//
// Pure; called by ask_scheduler(). Flags, PET_* and DDL_* variables and config files all count as said, but variables
// give way to flags that contradict them. Refuses nothing: a bad value counts as its default, and make_plan() names it.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "plan/flags/grammar.hpp"
#include "plan/flags/requested.hpp"

namespace ddl::plan {

// Where the command has its nodes meet.
enum class Place : std::uint8_t {
    kNone,
    kPortOnly,  // --master-port without an address; to torchrun that is this machine
    kLoopback,  // localhost, a wildcard address or port 0: no other machine finds it
    kShared,    // an address, or etcd
};

struct TypedJob {
    bool standalone = false;
    bool says_torchrun = false;
    bool nodes_said = false;  // also by torchrun's default of one
    NodeRange nodes;
    Place place = Place::kNone;
    bool has_endpoint = false;
    bool is_static = false;  // by --rdzv-backend
    bool is_etcd = false;
    bool rank_said = false;
    bool host_said = false;              // is_host
    bool workers_said = false;           // for a program of the user's
    bool needs_rank = false;             // node rank 0 is at the master's address, so every node must know its rank
    bool defaults_to_localhost = false;  // numbered nodes without an address, which torchrun looks for on this machine
    bool takeover = true;
    std::uint16_t master_port = 0;

    [[nodiscard]] bool names_place() const {
        return place == Place::kLoopback || place == Place::kShared;
    }
    // No other launcher takes part, not even as a spare.
    [[nodiscard]] bool is_alone() const;
    // It needs nothing from a platform.
    [[nodiscard]] bool is_complete() const {
        return is_alone() || (nodes_said && names_place());
    }
    // It says how many workers there are and nothing about other nodes: the other launchers run it on this node.
    [[nodiscard]] bool may_be_alone() const {
        return workers_said && !nodes_said && !rank_said && !names_place();
    }
};

[[nodiscard]] TypedJob read_typed_job(const Requested& requested);

// For a line that says torchrun: settles what torchrun reads otherwise than ddlaunch, where it needs no other node.
void read_as_torchrun(Requested& requested);

// Unsets the PET_* variables that describe another job than the flags do, such as the job of an operator's pod.
// `environment` still has the variables that flags have replaced.
void drop_contradicted_variables(Requested& requested, const std::vector<std::string>& environment);

}  // namespace ddl::plan
