// Summarizes what the user's command says about its job, before any scheduler or cloud platform is consulted: how many
// nodes the job has, and where their rendezvous is.
//
// ask_scheduler() calls these functions, which do no I/O. Flags, PET_* and DDL_* variables and config files all count
// as part of the command, but flags override variables that contradict them. Nothing is rejected here: an invalid value
// is treated as the default, and make_plan() reports it later.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "plan/flags/grammar.hpp"
#include "plan/flags/requested.hpp"

namespace ddl::plan {

// The kind of rendezvous address that the command gives.
enum class Place : std::uint8_t {
    kNone,
    kPortOnly,  // The command has --master-port but no address, which to torchrun means this machine.
    kLoopback,  // The address is localhost or a wildcard, or the port is 0, so no other machine can connect.
    kShared,    // The command names etcd, or an address that other machines can reach.
};

struct TypedJob {
    bool standalone = false;
    bool says_torchrun = false;
    // Whether the number of nodes is given. A torchrun command always gives it, because its default is one node.
    bool nodes_said = false;
    NodeRange nodes;
    Place place = Place::kNone;
    bool has_endpoint = false;
    bool is_static = false;  // Whether --rdzv-backend selects the static rendezvous.
    bool is_etcd = false;
    bool rank_said = false;
    bool host_said = false;  // Whether --rdzv-conf sets the key is_host.
    // Whether --nproc-per-node or --devices is given. It is always false for the built-in workers of `ddlaunch test`.
    bool workers_said = false;
    // Whether this is ddlaunch's own command line for a program of the user's, and it gives no number of workers or
    // nodes. Only then can a scheduler's tasks be its workers.
    bool leaves_size_to_scheduler = false;
    // Whether every node must know its node rank, because the node at the master's address has to be rank 0.
    bool needs_rank = false;
    // Whether the command gives a node count and a node rank but no address, so that torchrun would use localhost.
    bool defaults_to_localhost = false;
    bool takeover = true;
    std::uint16_t master_port = 0;

    [[nodiscard]] bool names_place() const {
        return place == Place::kLoopback || place == Place::kShared;
    }
    // Whether the job consists of this launcher alone, so that no other launcher can join it, not even as a spare.
    [[nodiscard]] bool is_alone() const;
    // Whether the command describes the job fully, so that nothing is needed from a scheduler or platform.
    [[nodiscard]] bool is_complete() const {
        return is_alone() || (nodes_said && names_place());
    }
    // Whether the command gives the number of workers but says nothing about other nodes. Other launchers, such as
    // torchrun, run such a command on this node only.
    [[nodiscard]] bool may_be_alone() const {
        return workers_said && !nodes_said && !rank_said && !names_place();
    }
};

[[nodiscard]] TypedJob read_typed_job(const Requested& requested);

// If the user typed a torchrun command, adjusts `requested` to torchrun's behaviour where its defaults differ from
// ddlaunch's. This affects only jobs that can start on a single node.
void read_as_torchrun(Requested& requested);

// Unsets the settings from PET_* variables that describe a different job than the flags do, such as the variables that
// a Kubernetes operator sets in its pods. `environment` is needed to read variables that flags have overridden.
void drop_contradicted_variables(Requested& requested, const std::vector<std::string>& environment);

}  // namespace ddl::plan
