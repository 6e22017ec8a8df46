// Whether somebody who takes no bytes is slow or hangs: the one rule for log files, events and the console.
//
// Who is slow is waited for, so that every byte arrives in order. Who has taken nothing for a second while something
// waits for him hangs: what can be left out is left out, and the workers go on. Pure; owned by whatever writes.
#pragma once

#include <optional>

#include "base/time.hpp"

namespace ddl::run {

class Standstill {
public:
    static constexpr Duration kLimit = std::chrono::seconds(1);

    void something_waits(Instant now) {
        since_ = since_.value_or(now);
    }
    void has_taken(Instant now, bool more_waits) {
        since_ = more_waits ? std::optional(now) : std::nullopt;
    }
    [[nodiscard]] bool hangs(Instant now) const {
        return since_ && now - *since_ >= kLimit;
    }
    [[nodiscard]] bool is_waiting() const {
        return since_.has_value();
    }

private:
    std::optional<Instant> since_;  // when it took something last, or something began to wait
};

}  // namespace ddl::run
