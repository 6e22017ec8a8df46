// Implements the backoff for failing calls to etcd: it decides how long all calls pause, and when the user is warned.
//
// EtcdElection owns this object. The pause doubles from 50 ms up to 1 s. A warning is due after 3 s of failures, and
// then once a minute. There is no limit on the number of retries.
#pragma once

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <utility>

#include "base/time.hpp"
#include "core/election/etcd_calls.hpp"

namespace ddl::core {

class EtcdRetries {
public:
    static constexpr Duration kLongestCall = std::chrono::seconds(2);

    struct Trouble {
        EtcdCall::Kind kind{};  // `kind`, `why` and `at` describe the most recent failed call
        std::string why;
        Instant at{};
        int failures = 0;
        Instant warn_at{};
        bool warned = false;
    };

    [[nodiscard]] const std::optional<Trouble>& trouble() const {
        return trouble_;
    }
    [[nodiscard]] std::optional<Instant> pause_until() const {
        return pause_until_;
    }

    void on_failure(EtcdCall::Kind kind, const std::string& why, Instant now) {
        const Trouble before = trouble_.value_or(Trouble{kind, why, now, 0, now + kWarnAfter, false});
        trouble_ = Trouble{kind, why, now, before.failures + 1, before.warn_at, before.warned};
        pause_until_ = now + std::min(kFirstPause * (1 << std::min(before.failures, 5)), kLongestPause);
    }
    // Records a successful call. Returns true if this ends a series of failures that the user was warned about.
    [[nodiscard]] bool on_success(EtcdCall::Kind kind, Instant now) {
        // The failures are over when a call of the failed kind succeeds. But that kind may never be sent again, so they
        // also count as over when so much time has passed that a retry would have failed by now.
        const bool over =
            trouble_ && (trouble_->kind == kind || now - trouble_->at >= kLongestCall + 2 * kLongestPause);
        return over && std::exchange(trouble_, std::nullopt)->warned;
    }
    void end_pause() {
        pause_until_.reset();
    }
    [[nodiscard]] bool take_warning(Instant now) {
        if (!trouble_ || now < trouble_->warn_at) {
            return false;
        }
        trouble_->warn_at = now + std::chrono::minutes(1);
        trouble_->warned = true;
        return true;
    }

private:
    static constexpr Duration kFirstPause = std::chrono::milliseconds(50);
    static constexpr Duration kLongestPause = std::chrono::seconds(1);
    static constexpr Duration kWarnAfter = std::chrono::seconds(3);

    std::optional<Trouble> trouble_;
    std::optional<Instant> pause_until_;
};

}  // namespace ddl::core
