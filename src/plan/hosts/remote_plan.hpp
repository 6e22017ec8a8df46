// One command for many hosts (`ddlaunch --hostfile …`): which hosts, how an agent is started on each, and what it is
// told: its command line, its folder, its variables.
//
// Called by run::start_hosts; pure but for the injected look at files. The job's own flags are handed on as they were
// given, and checked here by make_plan() for the first host, so that a bad one starts nothing anywhere. A variable's
// value is never put into a command line. Opens no connection. What all agents are told is there once, however many
// they are.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/log_level.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "plan/flags/requested.hpp"
#include "plan/host_facts.hpp"
#include "plan/hosts/remote_facts.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

// Among the variables that an agent is told: slots of its host, "1,2", which it makes CUDA_VISIBLE_DEVICES of.
constexpr std::string_view kSlotsVariable = "DDLAUNCH_SLOTS";

struct RemoteHost {
    std::string name;
    int workers = 1;                       // 0: the host's own choice
    std::vector<std::string> command;      // what starts the agent from here
    std::vector<std::string> arguments;    // the agent's own flags; RemotePlan::program follows
    std::vector<std::string> environment;  // NAME=VALUE, behind RemotePlan::environment
    bool ends_with_input = false;          // what starts it: need not, and must not, be killed when we are
    // Only where our input does not reach the agent:
    std::string job_file;                // what it is told lies here
    std::vector<std::string> messenger;  // with a byte put behind its last word: takes that to the agent

    friend bool operator==(const RemoteHost&, const RemoteHost&) = default;
};

// The first host, where the others do not know it by the name that is known here ("localhost", an alias of ssh's).
struct FirstHost {
    std::string name;
    std::vector<std::string> others;   // some of them
    std::vector<std::string> command;  // makes it answer; empty: it is this machine
};

struct RemotePlan {
    std::vector<RemoteHost> hosts;         // in the order of node ranks
    std::vector<std::string> program;      // "--", the program and its arguments
    std::vector<std::string> environment;  // NAME=VALUE, for every host
    // To be asked for its address; RemoteFacts::first_host is the answer, for another make_remote_plan().
    std::optional<FirstHost> first_host;
    std::string first_name;  // a name that every host must know; if one does not: RemoteFacts::first_host
    std::string directory;
    std::vector<std::string> launcher_environment;  // NAME=VALUE, beside our own, for `command`
    Duration shutdown_timeout{};                    // or the restart grace, if that is longer
    std::optional<Duration> ends_at;                // since 1970: an early warning may give the workers until then
    PlatformStop stop = PlatformStop::kTerm;        // of the batch system that this command runs in
    bool waits_out_interruptions = false;           // if not,
    Duration lease_timeout{};                       // a host that lost the others ends its workers within this time,
    Duration rejoin_timeout{};                      // and itself after this one
    std::string job_settings;                       // as --dry-run shows them
    std::vector<std::string> notes;
    LogLevel log_level = LogLevel::kInfo;
    std::string events_file;  // gets the starter's own warnings
};

// Whether the command line is one for many hosts.
[[nodiscard]] bool names_hosts(const Requested& requested);

[[nodiscard]] Result<RemotePlan> make_remote_plan(const Requested& requested, const HostFacts& host,
                                                  const RemoteFacts& facts);

// For --dry-run: hosts, command lines, names (not values) of variables.
[[nodiscard]] std::string describe(const RemotePlan& plan);

}  // namespace ddl::plan
