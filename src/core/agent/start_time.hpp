// Tells from the connections to a round's store how long its workers took to start. It needs no help from the program.
//
// Owned by run::RoundProgressWatch. Pure. A rank may open several connections, so the start is over only when there is
// one for each rank and no further one follows soon.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "base/time.hpp"

namespace ddl::core {

class StartTime {
public:
    explicit StartTime(int ranks = 1) : ranks_(ranks) {
    }

    // Returns how long to wait for a further connection; nullopt: this one changes nothing about that.
    [[nodiscard]] std::optional<Duration> on_connection(Duration since_round_began) {
        constexpr int kMaxPerRank = 8;
        constexpr Duration kLongestStart = std::chrono::minutes(30);  // as long as init_process_group waits
        if (since_round_began > kLongestStart || connections_ >= kMaxPerRank * ranks_) {
            return std::nullopt;
        }
        latest_ = since_round_began;
        ++connections_;
        return value() ? std::optional(std::max<Duration>(latest_ / 2, std::chrono::seconds(1))) : std::nullopt;
    }

    [[nodiscard]] std::optional<Duration> value() const {
        return connections_ >= ranks_ ? std::optional(latest_) : std::nullopt;
    }

private:
    std::int64_t ranks_;
    std::int64_t connections_ = 0;
    Duration latest_{};
};

}  // namespace ddl::core
