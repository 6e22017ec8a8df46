// Reads what NCCL's RAS service says of a job, and where that service listens.
//
// Used by run::NcclRas and run::Tracer. The text form is read because every NCCL since 2.24 has it. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace ddl::core {

struct RasAddress {
    std::string host = "localhost";  // as it was given, without brackets
    std::uint16_t port = 28028;
};
// `text`: the value of NCCL_RAS_ADDR, which may be empty.
[[nodiscard]] RasAddress parse_ras_address(std::string_view text);

// Without empty lines, underlines and the confirmation of our request.
[[nodiscard]] std::vector<std::string> lines_of_ras_answer(std::string_view answer);

// The service numbers ranks within their communicator, so only the process identifies a worker.
struct RasProcess {
    std::string address;  // of its node
    std::int64_t pid = 0;

    friend bool operator==(const RasProcess&, const RasProcess&) = default;
};
// Those that have launched the fewest collectives of some kind in a communicator, as far as the lines name them.
[[nodiscard]] std::vector<RasProcess> lagging_processes(const std::vector<std::string>& lines);
// Whether the answer lists running communicators, and none whose ranks differ or are missing.
[[nodiscard]] bool finds_nobody_behind(std::string_view answer);

}  // namespace ddl::core
