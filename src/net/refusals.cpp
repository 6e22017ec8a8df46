#include "net/refusals.hpp"

namespace ddl::net {

std::optional<std::string> Refusals::count(const std::string& address, std::uint16_t port) {
    return count(address, "worker store, port " + std::to_string(port) + ": ",
                 "which is not the address of a node in this job; if a worker connects from there, add --store-allow=" +
                     address);
}

std::optional<std::string> Refusals::count_client(const std::string& address, std::uint16_t port,
                                                  const std::string& why) {
    return count(address, "store at port " + std::to_string(port) + ": ", why);
}

std::optional<std::string> Refusals::count_agent(const std::string& address, std::uint16_t port,
                                                 const std::string& fault) {
    return count(address, "port " + std::to_string(port) + " of this agent: ", "whose agent " + fault);
}

std::optional<std::string> Refusals::count(const std::string& address, const std::string& where,
                                           const std::string& reason) {
    if (!counts_.contains(address) && counts_.size() >= kMaxRefusedAddresses) {
        if (full_) {
            return std::nullopt;
        }
        full_ = true;
        return where + "refused connections from more than " + std::to_string(kMaxRefusedAddresses) +
               " addresses; further addresses are not logged";
    }
    Count& count = counts_[address];
    if (++count.refused < count.next_line_at) {
        return std::nullopt;
    }
    count.next_line_at *= 10;
    const std::string times =
        count.refused == 1 ? "a connection" : std::to_string(count.refused) + " connections so far";
    return where + "refused " + times + " from " + address + ", " + reason;
}

}  // namespace ddl::net
