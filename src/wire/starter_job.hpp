// What a starter (`ddlaunch --hostfile …`) tells an agent that it has started on another host, over the agent's
// standard input: folder, command line and environment. They go this way and not through the remote command line,
// which everybody on that host can read.
//
// A header line "ddlaunch-job 1 BYTES\n", then that many bytes of fields, each a letter, a text and a NUL. Behind them
// single bytes follow while the job runs (kStopByte and the others below); the end of the stream means that the
// starter is gone. The agent says kAgentGreeting on its standard output once it can take part, and a farewell as its
// last words there: a line that begins with kFarewellMark, then the report to the stream's end. Pure; reads and writes
// nothing.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"

namespace ddl::wire {

constexpr char kStopByte = 'T';
constexpr char kInterruptByte = 'I';
constexpr char kWarningByte = 'W';  // Grid Engine's SIGUSR2; as kStopByte for an agent outside its job
constexpr char kOverByte = 'O';     // as kStopByte, for an agent that has lost a job which is over
constexpr std::string_view kAgentGreeting = "ddlaunch-agent 1\n";
// In the place of the greeting: this host cannot resolve the name that kFirstHostVariable gives.
constexpr std::string_view kFirstHostUnknown = "ddlaunch-agent does not know the first host\n";
// Among the job's variables, for the agent alone.
constexpr std::string_view kFirstHostVariable = "DDLAUNCH_FIRST_HOST";
// In front of the name of a variable whose value the host expands. An agent that cannot do so refuses the job.
constexpr char kExpandMark = '$';
constexpr std::size_t kMaxStarterHeader = 64;
constexpr std::size_t kMaxStarterJob = 32U << 20U;

struct StarterJob {
    std::string directory;
    std::vector<std::string> arguments;    // without the program's name
    std::vector<std::string> environment;  // NAME=VALUE, put over what the host has

    friend bool operator==(const StarterJob&, const StarterJob&) = default;
};

// How the job ended, as far as this agent knows.
struct Farewell {
    int exit_code = 0;
    bool settled = false;  // the coordinator's word, which holds on every host; else it is about this one
    bool last = false;     // it coordinated: all others that it could reach had left before
    std::string report;    // of a failure, for people

    friend bool operator==(const Farewell&, const Farewell&) = default;
};

constexpr char kFarewellMark = '\x1E';  // a record separator: texts do without

[[nodiscard]] std::string encode_farewell(const Farewell& farewell);

struct FoundFarewell {
    std::size_t at = 0;  // where the agent's other output ends
    Farewell farewell;   // with as much of the report as is there
};

// In output that may hold anything; nullopt: there is none, or not all of its first line.
[[nodiscard]] std::optional<FoundFarewell> find_farewell(std::string_view output);

// Header and fields. No text may contain a NUL: they come from argv and environment, where none can.
[[nodiscard]] std::string encode_starter_job(const StarterJob& job);

// The same in parts: what many agents are told alike is encoded once. Fields of the same kind keep their order.
[[nodiscard]] std::string encode_starter_header(std::size_t size_of_fields);
[[nodiscard]] std::string encode_starter_fields(const StarterJob& part);  // without a directory if it has none

// How many bytes follow the header `line` (without its newline).
[[nodiscard]] Result<std::size_t> starter_job_size(std::string_view line);

[[nodiscard]] Result<StarterJob> decode_starter_job(std::string_view fields);

}  // namespace ddl::wire
