// The calls to etcd that are under way: at most one of each kind.
//
// Owned by EtcdElection, which looks up here what a reply belongs to. An id is never used twice, so the late reply to a
// cancelled call belongs to nothing. It never decides what is sent.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "base/time.hpp"
#include "core/election/http_calls.hpp"

namespace ddl::core {

struct EtcdCall {
    enum Kind { kSignIn, kGrant, kKeep, kCampaign, kRead, kWatch, kReport, kRevoke, kGrantRound, kKeepRound, kCommit };

    Kind kind{};
    CallId id{};
    Instant sent_at{};
    std::uint64_t sign_in = 0;  // number of the one whose token it has
};

class EtcdCalls {
public:
    // nullopt: one of this kind is under way.
    [[nodiscard]] std::optional<CallId> begin(EtcdCall::Kind kind, std::uint64_t sign_in, Instant now) {
        if (under_way(kind)) {
            return std::nullopt;
        }
        return calls_.emplace(kind, EtcdCall{kind, CallId{++begun_}, now, sign_in}).first->second.id;
    }
    // nullopt: none was under way.
    std::optional<CallId> end(EtcdCall::Kind kind) {
        const auto call = calls_.extract(kind);
        return call ? std::optional(call.mapped().id) : std::nullopt;
    }
    [[nodiscard]] bool under_way(EtcdCall::Kind kind) const {
        return calls_.contains(kind);
    }
    [[nodiscard]] std::optional<EtcdCall> find(CallId id) const {
        for (const auto& [kind, call] : calls_) {
            if (call.id == id) {
                return call;
            }
        }
        return std::nullopt;
    }

private:
    std::map<EtcdCall::Kind, EtcdCall> calls_;
    std::uint64_t begun_ = 0;
};

}  // namespace ddl::core
