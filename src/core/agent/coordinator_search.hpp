// How long an agent waits to be welcomed by a coordinator, and what it tells the user meanwhile.
//
// A part of core::Agent. It neither dials nor elects. A newcomer waits for the join timeout, a member of a job that has
// formed for the rejoin timeout. While etcd does not answer nobody can be elected, so a member's time does not run.
#pragma once

#include "core/agent/agent_context.hpp"

namespace ddl::core {

class CoordinatorSearch {
public:
    void begin(const AgentContext& context);  // a search that is under way keeps its limit
    void end();
    void become_member() {
        member_ = true;
    }
    void begin_round(bool is_final) {
        is_final_ = is_final;
    }
    [[nodiscard]] bool member() const {
        return member_;
    }

    void attempt_failed(std::string why) {
        last_failure_ = std::move(why);
    }
    // A job has refused this newcomer, which waits for as long as the job goes on doing so.
    void wait_after_refusal(AgentContext& context, const std::string& why);
    // Returns the reason of that refusal, or an empty string if there was none or the node has been welcomed since.
    [[nodiscard]] const std::string& refusal() const {
        return refusal_;
    }
    void hello_unanswered();
    void election_failed(Instant now) {
        election_failed_at_ = now;
    }

    // Once the time is over: the line that the agent ends with.
    [[nodiscard]] std::optional<std::string> on_time(AgentContext& context, bool connected);
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return earliest({give_up_at_, say_at_});
    }

private:
    [[nodiscard]] Duration limit(const AgentSettings& settings) const;

    bool member_ = false;    // has been in a round, or was told of one as a spare
    bool is_final_ = false;  // its last round was: no restart is left
    bool inference_said_ = false;
    std::optional<Instant> give_up_at_;
    std::optional<Instant> say_at_;
    std::string last_failure_;
    std::string refusal_;
    std::optional<Instant> election_failed_at_;
};

}  // namespace ddl::core
