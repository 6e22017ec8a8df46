// When the workers of a node are silent for longer than they usually are: a rule over the gaps between their outputs.
//
// Fed by run::LogPump with every output that passes through the agent, asked by run::Driver when next_deadline() has
// come. Pure. Ends nothing (that is --hang-timeout's part): somebody who looks at the console learns that nothing
// comes, once for each silence, and when it is over.
#pragma once

#include <optional>

#include "base/time.hpp"

namespace ddl::core {

class UsualSilence {
public:
    struct News {
        bool over = false;
        Duration lasted{};
        Duration usual{};  // the longest gap before
    };

    void begin_round(Instant now);
    void end_round() {
        look_at_.reset();
        since_.reset();
    }
    // A worker has written. True: a silence that was named is over, which look() tells; the deadline is earlier now.
    bool heard(Instant now);

    [[nodiscard]] std::optional<News> look(Instant now);
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return look_at_;
    }

private:
    [[nodiscard]] Duration limit() const;

    Instant began_{};     // the first output of the round
    Instant last_{};      // the last one
    Duration longest_{};  // gap
    int gaps_ = 0;
    std::optional<Instant> since_;    // of a silence that was named
    std::optional<Duration> lasted_;  // that one, when it was over
    std::optional<Instant> look_at_;
};

}  // namespace ddl::core
