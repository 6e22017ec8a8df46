// Estimates how long a round's workers took to start, from the times at which they connect to the round's store. It
// needs no help from the program.
//
// run::ProgressWatch owns this class, which does no I/O. A rank may open several connections, so the start is over only
// when there are as many connections as ranks, and no further one follows soon. The first connection from a node that
// is late still extends the start.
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

    // Records a connection, and returns how long to wait for another before value() is taken as final. Returns nullopt
    // if the connection is ignored, or if there are still fewer connections than ranks.
    [[nodiscard]] std::optional<Duration> on_connection(const std::string& address, Duration since_round_began) {
        constexpr int kMaxPerRank = 8;
        // Later connections are ignored. This is the default timeout of PyTorch's init_process_group.
        constexpr Duration kLongestStart = std::chrono::minutes(30);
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
