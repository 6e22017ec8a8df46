// Tells from the connections to a round's store how long its workers took to start. It needs no help from the program.
//
// Owned by run::ProgressWatch. Pure. A rank may open several connections, so the start is over only when there is
// one for each rank and no further one follows soon. The first connection of a late node extends it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "base/time.hpp"

namespace ddl::core {

class StartTime {
public:
    explicit StartTime(int ranks = 1, int nodes = 1) : ranks_(ranks), nodes_(nodes) {
    }

    // Returns how long to wait for a further connection; nullopt: this one changes nothing about that.
    [[nodiscard]] std::optional<Duration> on_connection(const std::string& address, Duration since_round_began) {
        constexpr int kMaxPerRank = 8;
        constexpr Duration kLongestStart = std::chrono::minutes(30);  // as long as init_process_group waits
        const bool is_new_node = std::ssize(addresses_) < nodes_ && addresses_.insert(address).second;
        const bool is_over = connections_ >= kMaxPerRank * ranks_ || (value() && since_round_began > latest_ + wait());
        if (since_round_began > kLongestStart || (is_over && !is_new_node)) {
            return std::nullopt;
        }
        latest_ = since_round_began;
        ++connections_;
        return value() ? std::optional(wait()) : std::nullopt;
    }

    [[nodiscard]] std::optional<Duration> value() const {
        return connections_ >= ranks_ ? std::optional(latest_) : std::nullopt;
    }

private:
    [[nodiscard]] Duration wait() const {
        return std::max<Duration>(latest_ / 2, std::chrono::seconds(1));
    }

    std::int64_t ranks_;
    int nodes_;
    std::set<std::string> addresses_;
    std::int64_t connections_ = 0;
    Duration latest_{};
};

}  // namespace ddl::core
