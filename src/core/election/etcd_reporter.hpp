// Lets a follower report in etcd that its connection to the leader was closed, and counts the reports of all followers.
// EtcdElection owns this object.
//
// A report is an etcd key that is attached to the reporting agent's lease. An agent that counts reports from more than
// half of the last round's members revokes the leader's lease, so that nobody has to wait for it to expire. A leader
// that is only silent is never reported.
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

    // Whether a request must be sent to etcd, either to make this agent's report or to withdraw it.
    [[nodiscard]] bool due() const {
        return (members_ > 0) != reported_;
    }
    // Returns the etcd operations that make the report and count all reports, or that withdraw the report. Only one
    // request may be in flight at a time. `all` is the key prefix of all reports about this leader.
    [[nodiscard]] std::vector<wire::EtcdOperation> request(const std::string& all, const std::string& incarnation,
                                                           std::int64_t own_lease) {
        reporting_ = members_ > 0;
        if (reporting_) {
            return {wire::EtcdPut{all + incarnation, "", own_lease}, wire::EtcdRange{all, true, true}};
        }
        return {wire::EtcdDelete{all + incarnation}};
    }
    // Handles the reply to request(). Returns the id of the leader's lease if a majority has reported, so that the
    // caller revokes it, and otherwise 0. If the transaction did not succeed, the watch on etcd will tell who leads.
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
    int members_ = 0;         // the number of nodes in the last round, or 0 if there is nothing to report
    bool reported_ = false;   // whether this agent's report is in etcd, according to the last reply
    bool reporting_ = false;  // true if the last request made the report, false if it withdrew the report
};

}  // namespace ddl::core
