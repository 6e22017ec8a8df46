// Every role with every event: the table in core/election/etcd_election.hpp.
#include <gtest/gtest.h>

#include <array>
#include <functional>

#include "unit/core/election_world.hpp"

namespace ddl::core {
namespace {

using testing_support::settings_of;
using testing_support::World;
using namespace std::chrono_literals;

constexpr std::array kRoles = {"off", "seeking", "following", "leading", "left"};

// A world whose first candidate is in that role.
std::unique_ptr<World> world_in(const std::string& role) {
    auto world = std::make_unique<World>();
    const auto candidate = [&world](const char* node) -> World::Candidate& {
        return *world->candidates.emplace_back(std::make_unique<World::Candidate>(settings_of(node)));
    };
    World::Candidate& one = candidate("a");
    World::Candidate& other = candidate("b");
    if (role == "off") {
        return world;
    }
    if (role == "following") {
        world->step(other, EtcdStart{"10.0.0.2", "", 1});
        world->advance(0s);
    }
    world->step(one, EtcdStart{"10.0.0.1", "", 1});
    if (role != "seeking") {
        world->advance(0s);
    }
    if (role == "left") {
        world->step(one, StandDown{true, false});
        world->advance(0s);
    }
    return world;
}

std::string name_of(const HttpCall& call) {
    if (call.path == wire::kEtcdTxn) {
        const auto mentions = [&call](const char* key) {
            return call.body.find(wire::base64(std::string("/ddlaunch/j/") + key).substr(0, 20)) != std::string::npos;
        };
        if (mentions("ended/")) {
            return mentions("round") ? "campaign" : "report";
        }
        return call.body.find("request_range") != std::string::npos ? "campaign" : "commit";
    }
    return call.path.substr(call.path.rfind('/') + 1);
}

std::string outcome_of(World& world, const EtcdEvent& event, Duration later) {
    std::vector<std::string> words;
    EtcdElection& election = world.candidates[0]->election;
    for (const EtcdEffect& effect : election.step(event, world.now + later)) {
        if (const auto* call = std::get_if<HttpCall>(&effect)) {
            words.push_back(name_of(*call));
        } else if (std::holds_alternative<LeadLost>(effect)) {
            words.emplace_back("lost");
        } else if (std::holds_alternative<FollowLeader>(effect)) {
            words.emplace_back("follow");
        } else if (const auto* round = std::get_if<RoundWritten>(&effect)) {
            words.emplace_back(round->written ? "written" : "refuse");
        } else if (std::holds_alternative<Say>(effect) || std::holds_alternative<WonElection>(effect)) {
            words.emplace_back("?");
        }
    }
    std::string text;
    for (const std::string& word : words) {
        text += (text.empty() ? "" : " ") + word;
    }
    return text.empty() ? "-" : text;
}

StreamLine line(const World& world, const std::string& event) {
    const auto& watches = world.candidates[0]->watches;
    const CallId id = watches.empty() ? CallId{999} : watches.begin()->first;
    return {id, R"({"result":{"events":[)" + event + "]}}"};
}

struct Row {
    const char* event;
    std::array<const char*, kRoles.size()> outcomes;
    std::function<EtcdEvent(const World&)> make;
    Duration later{};
};

const std::vector<Row>& rows() {
    static const std::vector<Row> table = {
        {"start",
         {"grant", "-", "-", "-", "-"},
         [](const World&) {
             return EtcdStart{"10.0.0.1", "", 1};
         }},
        {"leader gone",
         {"-", "-", "report", "-", "-"},
         [](const World&) {
             return LeaderGone{3};
         }},
        {"leader reached",
         {"-", "-", "-", "-", "-"},
         [](const World&) {
             return LeaderReached{};
         }},
        {"commit round",
         {"refuse", "refuse", "refuse", "grant", "refuse"},  // the record has a lease of its own
         [](const World&) {
             return CommitRound{};
         }},
        {"stand down",
         {"-", "-", "-", "revoke grant", "-"},
         [](const World&) {
             return StandDown{};
         }},
        {"leave",
         {"-", "-", "revoke", "revoke", "-"},
         [](const World&) {
             return StandDown{true, false};
         }},
        {"key deleted",
         {"-", "-", "campaign", "lost revoke grant", "-"},
         [](const World& world) {
             return line(world, R"({"type":"DELETE","kv":{"mod_revision":"999"}})");
         }},
        {"key set by another",
         {"-", "-", "follow", "lost revoke grant", "-"},
         [](const World& world) {
             const std::string value =
                 wire::base64(R"({"node":"c","incarnation":"c-i","address":"10.0.0.3","port":1,"lease":5})");
             return line(world, R"({"kv":{"create_revision":"999","mod_revision":"999","lease":"5","value":")" + value +
                                    "\"}}");
         }},
        {"an old change",
         {"-", "-", "-", "-", "-"},
         [](const World& world) {
             return line(world, R"({"type":"DELETE","kv":{"mod_revision":"1"}})");
         }},
        {"an unknown call fails",
         {"-", "-", "-", "-", "-"},
         [](const World&) {
             return HttpFailed{CallId{999}, "x"};
         }},
        {"an unknown call is answered",
         {"-", "-", "-", "-", "-"},
         [](const World&) {
             return HttpReply{CallId{999}, 200, "{}", ""};
         }},
        {"time to keep the lease",
         {"-", "-", "keepalive", "keepalive", "-"},
         [](const World&) { return EtcdTime{}; },
         2s},
        {"the lease is over",
         {"-", "-", "revoke grant", "lost revoke grant", "-"},
         [](const World&) { return EtcdTime{}; },
         6s},
    };
    return table;
}

TEST(EtcdElectionTable, EveryRoleWithEveryEvent) {
    for (const Row& row : rows()) {
        for (std::size_t i = 0; i < kRoles.size(); ++i) {
            const std::unique_ptr<World> world = world_in(kRoles[i]);
            const EtcdEvent event = row.make(*world);
            EXPECT_EQ(outcome_of(*world, event, row.later), row.outcomes[i]) << kRoles[i] << ": " << row.event;
        }
    }
}

// Whatever comes when, an agent that does not lead has no time to lead, and a deadline that is due is dealt with.
TEST(EtcdElectionTable, NoEventLeavesADeadlineBehind) {
    for (const Row& row : rows()) {
        for (const char* role : kRoles) {
            const std::unique_ptr<World> world = world_in(role);
            const Instant then = world->now + row.later;
            (void)outcome_of(*world, row.make(*world), row.later);
            const EtcdElection& election = world->candidates[0]->election;
            const auto deadline = election.next_deadline();
            EXPECT_TRUE(!deadline || *deadline > then) << role << ": " << row.event;
            const auto until = election.lead_until();
            EXPECT_TRUE(!until || *until > then) << role << ": " << row.event;
        }
    }
}

}  // namespace
}  // namespace ddl::core
