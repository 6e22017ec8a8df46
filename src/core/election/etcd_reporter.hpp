// A follower's report that its connection to the leader has ended, and the count of all such reports.
//
// Owned by EtcdElection. A report is a key, bound to its agent's lease. Whoever counts those of more than half of the
// last round's members ends the leader's lease, so that nobody has to wait for it. Silence is never reported.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "wire/etcd.hpp"

namespace ddl::core {

class EtcdReporter {
public:
    void on_leader_gone(int members) {
        members_ = members;
    }
    void on_leader_reached() {
        members_ = 0;
    }
    void on_new_leader(std::int64_t lease) {
        leader_lease_ = lease;
        members_ = 0;
        reported_ = false;
    }
    void on_own_lease_over() {
        reported_ = false;
    }

    // A report is to be made, or taken back.
    [[nodiscard]] bool due() const {
        return (members_ > 0) != reported_;
    }
    // One at a time. `all`: how the keys of all reports about this leader begin.
    [[nodiscard]] std::vector<wire::EtcdOperation> request(const std::string& all, const std::string& incarnation,
                                                           std::int64_t own_lease) {
        reporting_ = members_ > 0;
        if (reporting_) {
            return {wire::EtcdPut{all + incarnation, "", own_lease}, wire::EtcdRange{all, true, true}};
        }
        return {wire::EtcdDelete{all + incarnation}};
    }
    // The lease to be ended, or 0. If the request did not succeed, the watch will tell who leads.
    [[nodiscard]] Result<std::int64_t> on_reply(const wire::EtcdTxnReply& reply) {
        const bool counted = reply.succeeded && reporting_;
        if (counted && reply.results.size() != 2) {
            return fail("its reply to a transaction has too few parts");
        }
        reported_ = reporting_;
        return counted && members_ > 0 && 2 * reply.results[1].count > members_ ? leader_lease_ : 0;
    }

private:
    std::int64_t leader_lease_ = 0;
    int members_ = 0;         // of the last round; 0: nothing to report
    bool reported_ = false;   // as far as etcd has answered
    bool reporting_ = false;  // the last request made the report, and did not take it back
};

}  // namespace ddl::core
