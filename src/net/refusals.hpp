// What is said about connections that are refused: from addresses that may not use the worker store, and from agents
// without the job's token.
//
// A refused client retries silently for up to half an hour, so the refusal must be seen; but a port scanner must not
// flood the log: each address is named at its 1st, 10th, 100th … refusal, and only so many addresses. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <unordered_map>

namespace ddl::net {

inline constexpr std::size_t kMaxRefusedAddresses = 256;

class Refusals {
public:
    // Counts one; the line to say about it, if it is time for one.
    [[nodiscard]] std::optional<std::string> count(const std::string& address, std::uint16_t port);
    // `why`: "because the job belongs to …".
    [[nodiscard]] std::optional<std::string> count_client(const std::string& address, std::uint16_t port,
                                                          const std::string& why);
    // `fault`: "has another token; …".
    [[nodiscard]] std::optional<std::string> count_agent(const std::string& address, std::uint16_t port,
                                                         const std::string& fault);

private:
    [[nodiscard]] std::optional<std::string> count(const std::string& address, const std::string& where,
                                                   const std::string& reason);

    struct Count {
        std::uint64_t refused = 0;
        std::uint64_t next_line_at = 1;
    };
    std::unordered_map<std::string, Count> counts_;
    bool full_ = false;
};

}  // namespace ddl::net
