// The lines that `ddlaunch status JOBID` exchanges with its relays on the nodes of a Slurm job.
//
// The lines travel through srun's stdin and stdout, which all relays share and to which a site's task prolog may print
// too. So each line has a fixed prefix and the number of its Slurm task. Both ends run the same ddlaunch program. This
// code does no I/O.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace ddl::wire {

struct RelayLine {
    enum class Kind : std::uint8_t {
        kAgent,    // An agent runs on this node; `text` is the name of its job.
        kListed,   // The relay has named all agents of its node; `text` is the node's name.
        kRequest,  // `text` is a control message for the agent.
        kAnswer,   // `text` is the agent's control message.
        kSilent,   // The agent does not answer, but may be there; `text` says why.
        kGone,     // The agent is gone; `text` says why.
    };

    Kind kind{};
    std::int64_t task = 0;
    std::string socket{};  // the path of the agent's Unix socket
    std::string text{};
    std::string slurm_step{};  // `slurm_step` and `job_id` are set only in lines of the kind kAgent.
    std::string job_id{};

    friend bool operator==(const RelayLine&, const RelayLine&) = default;
};

[[nodiscard]] std::string encode_relay_line(const RelayLine& line);  // The result ends with a newline.
// Decodes a line that is given without its newline. Returns nullopt if the line is some other program's output.
[[nodiscard]] std::optional<RelayLine> decode_relay_line(std::string_view text);

}  // namespace ddl::wire
