// Several candidates and one etcd in memory, joined by a network with delays and losses; time is a number.
//
// Everything that is due is done in order of time. Without `faults` every call is answered at once.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "core/election/etcd_election.hpp"
#include "unit/core/fake_etcd.hpp"

namespace ddl::core::testing_support {

using std::chrono::milliseconds;
using std::chrono::seconds;

inline EtcdSettings settings_of(const std::string& node) {
    EtcdSettings settings;
    settings.job_id = "j";
    settings.node = node;
    settings.incarnation = node + "-i";
    settings.lease_timeout = seconds(6);
    settings.etcd_text = "e:2379";
    return settings;
}

class World {
public:
    struct Candidate {
        explicit Candidate(EtcdSettings settings) : election(std::move(settings)) {
        }
        EtcdElection election;
        std::vector<EtcdEffect> seen;                               // all but calls
        std::vector<HttpCall> calls;                                // all that were made
        std::map<CallId, std::pair<std::string, Instant>> watches;  // key, and when the last line arrives
        std::map<CallId, bool> open;
        std::deque<EtcdEvent> waiting;  // while it is paused
        bool paused = false;
        bool cut = false;  // its calls reach nobody
    };

    explicit World(unsigned seed = 1) : random(seed) {
    }

    Candidate& add(const EtcdSettings& settings) {
        candidates.push_back(std::make_unique<Candidate>(settings));
        Candidate& made = *candidates.back();
        step(made, EtcdStart{"10.0.0." + std::to_string(candidates.size()), "", 4711});
        return made;
    }

    void step(Candidate& candidate, const EtcdEvent& event) {
        if (candidate.paused) {
            candidate.waiting.push_back(event);
            return;
        }
        for (const EtcdEffect& effect : candidate.election.step(event, now)) {
            if (const auto* call = std::get_if<HttpCall>(&effect)) {
                make(candidate, *call);
            } else if (const auto* cancelled = std::get_if<CancelCall>(&effect)) {
                candidate.open.erase(cancelled->id);
                candidate.watches.erase(cancelled->id);
            } else {
                candidate.seen.push_back(effect);
                if (on_effect) {
                    on_effect(candidate, effect);
                }
            }
        }
    }

    void resume(Candidate& candidate) {
        candidate.paused = false;
        for (const EtcdEvent& event : std::exchange(candidate.waiting, {})) {
            step(candidate, event);
        }
        step(candidate, EtcdTime{});
    }

    // Does all that is due until then.
    void advance(Duration time) {
        const Instant end = now + time;
        run_due();
        for (std::optional<Instant> next = next_time(); next && *next <= end; next = next_time()) {
            now = std::max(now, *next);
            etcd.expire(now);
            run_due();
        }
        now = end;
    }

    // All watches of a candidate end, as with a member of etcd that is gone.
    void end_watches(Candidate& candidate) {
        for (const auto& [id, watch] : std::exchange(candidate.watches, {})) {
            answer(candidate, now, HttpFailed{id, "the stream ended"});
        }
    }

    template <class T>
    static std::vector<T> all(const Candidate& candidate) {
        std::vector<T> found;
        for (const EtcdEffect& effect : candidate.seen) {
            if (const auto* one = std::get_if<T>(&effect)) {
                found.push_back(*one);
            }
        }
        return found;
    }

    FakeEtcd etcd;
    Instant now = Instant{} + seconds(1000);
    std::vector<std::unique_ptr<Candidate>> candidates;
    std::function<void(Candidate&, const EtcdEffect&)> on_effect;
    Duration longest_delay{};
    unsigned lost_per_mille = 0;
    std::mt19937 random;

private:
    struct Due {
        Instant when{};
        std::function<void()> what;
    };

    Duration delay() {
        return longest_delay.count() == 0 ? Duration{}
                                          : Duration(static_cast<std::int64_t>(random()) % longest_delay.count());
    }
    bool lost() {
        return lost_per_mille != 0 && random() % 1000 < lost_per_mille;
    }

    void make(Candidate& candidate, const HttpCall& call) {
        candidate.calls.push_back(call);
        candidate.open[call.id] = true;
        const Instant limit = now + call.limit;
        if (candidate.cut || lost()) {
            answer(candidate, limit, HttpFailed{call.id, "e:2379 does not answer"});
            return;
        }
        due.push_back({now + delay(), [this, &candidate, call, limit] {
                           arrive(candidate, call, limit);
                       }});
    }

    void arrive(Candidate& candidate, const HttpCall& call, Instant limit) {
        if (call.path == wire::kEtcdWatch) {
            if (candidate.open.count(call.id) != 0) {
                watch(candidate, call);
            }
            return;
        }
        const FakeEtcd::Answer reply = etcd.post(call.path, call.body, call.token, now);
        const Instant back = now + delay();
        if (candidate.cut || lost() || back > limit) {
            answer(candidate, std::max(limit, now), HttpFailed{call.id, "e:2379 does not answer"});
        } else {
            answer(candidate, back, HttpReply{call.id, reply.status, reply.body, "10.9.9.9"});
        }
    }

    void watch(Candidate& candidate, const HttpCall& call) {
        const auto [key, start] = FakeEtcd::watched(call.body);
        candidate.watches[call.id] = {key, now};
        answer(candidate, now, StreamLine{call.id, R"({"result":{"created":true}})"});
        for (const FakeEtcd::Change& change : etcd.changes) {
            if (change.key == key && change.revision >= start) {
                send_line(candidate, call.id, change.line);
            }
        }
    }

    void send_line(Candidate& candidate, CallId id, const std::string& line) {
        Instant& last = candidate.watches.at(id).second;
        last = std::max(last, now + delay());  // in order
        due.push_back({last, [this, &candidate, id, line] {
                           if (candidate.watches.count(id) != 0) {
                               step(candidate, StreamLine{id, line});
                           }
                       }});
    }

    void tell_watches() {
        for (; told < etcd.changes.size(); ++told) {
            const FakeEtcd::Change change = etcd.changes[told];
            for (const auto& candidate : candidates) {
                for (const auto& [id, watched] : candidate->watches) {
                    if (watched.first == change.key && !candidate->cut) {
                        send_line(*candidate, id, change.line);
                    }
                }
            }
        }
    }

    void answer(Candidate& candidate, Instant when, const EtcdEvent& event) {
        due.push_back({when, [this, &candidate, event] {
                           step(candidate, event);
                       }});
    }

    std::optional<Instant> next_time() {
        std::optional<Instant> first;
        const auto at = [&first](Instant when) {
            first = first ? std::min(*first, when) : when;
        };
        for (const Due& one : due) {
            at(one.when);
        }
        for (const auto& candidate : candidates) {
            if (const auto deadline = candidate->election.next_deadline(); deadline && !candidate->paused) {
                at(*deadline);
            }
        }
        for (const auto& [id, lease] : etcd.leases) {
            at(lease.second);
        }
        return first;
    }

    void run_due() {
        for (int rounds = 0; rounds < 100'000; ++rounds) {
            tell_watches();
            const auto next = std::find_if(due.begin(), due.end(), [this](const Due& one) { return one.when <= now; });
            if (next != due.end()) {
                const std::function<void()> what = next->what;
                due.erase(next);
                what();
            } else if (!run_deadlines()) {
                return;
            }
        }
        throw std::runtime_error("time stands still: a deadline that is due is never done with");
    }

    bool run_deadlines() {
        for (const auto& candidate : candidates) {
            const std::optional<Instant> deadline = candidate->election.next_deadline();
            if (deadline && *deadline <= now && !candidate->paused) {
                step(*candidate, EtcdTime{});
                return true;
            }
        }
        return false;
    }

    std::vector<Due> due;
    std::size_t told = 0;
};

}  // namespace ddl::core::testing_support
