// Parses the address of NCCL's RAS (reliability, availability, serviceability) service, and its report about a job.
//
// run::NcclRas and run::Tracer use these functions, which do no I/O. The report is parsed in its text form, because
// every NCCL since 2.24 offers that form.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace ddl::core {

struct RasAddress {
    std::string host = "localhost";  // the host as the user gave it, but without the brackets of an IPv6 address
    std::uint16_t port = 28028;
};
// Parses the value of NCCL_RAS_ADDR. An empty `text` gives the default address.
[[nodiscard]] RasAddress parse_ras_address(std::string_view text);

// Splits the service's answer into lines, and drops empty lines, underlines and the "OK" that confirms our request.
[[nodiscard]] std::vector<std::string> lines_of_ras_answer(std::string_view answer);

// Identifies a worker in the report. The rank cannot do that, because the service numbers ranks per communicator.
struct RasProcess {
    std::string address;  // the address of the process's node
    std::int64_t pid = 0;

    friend bool operator==(const RasProcess&, const RasProcess&) = default;
};
// Returns the processes that have launched the fewest collectives of some kind in a communicator, as far as the
// report's `lines` name them.
[[nodiscard]] std::vector<RasProcess> lagging_processes(const std::vector<std::string>& lines);
// Whether the answer lists running communicators, and none whose ranks differ or are missing.
[[nodiscard]] bool finds_nobody_behind(std::string_view answer);

}  // namespace ddl::core
