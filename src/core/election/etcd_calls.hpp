// Tracks the calls to etcd that are in flight. There is at most one call of each kind at a time.
//
// EtcdElection owns this table and looks up in it which call a reply belongs to. An id is never reused, so a late reply
// to a cancelled call matches no entry. This class never decides what is sent.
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
    std::uint64_t sign_in = 0;  // the EtcdSignIn::number() of the authentication token that this call carries
};

class EtcdCalls {
public:
    // Records a new call and returns its id. Returns nullopt if a call of this kind is already in flight.
    [[nodiscard]] std::optional<CallId> begin(EtcdCall::Kind kind, std::uint64_t sign_in, Instant now) {
        if (under_way(kind)) {
            return std::nullopt;
        }
        return calls_.emplace(kind, EtcdCall{kind, CallId{++begun_}, now, sign_in}).first->second.id;
    }
    // Forgets the call of this kind and returns its id. Returns nullopt if no such call was in flight.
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
