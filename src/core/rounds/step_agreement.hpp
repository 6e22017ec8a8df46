// After which step do all ranks stop, so that they can write a checkpoint together?
//
// Two phases, so that no rank stops at a step that another one has passed: the agents say how far their ranks are; a
// step a little later is proposed; whoever gets there waits; each agent agrees only if none of its ranks was there
// already; with all agreeing it holds, else a later one is tried. StepAgreement is the coordinator's part, one for each
// request, and carry_out() that of an agent. Pure.
//
//            | asking                | proposing                       | agreed            | passed, failed
//  ----------+-----------------------+---------------------------------+-------------------+---------------
//  report    | all there: propose    | refused: propose a later one    | all passed: done  | -
//            |                       | all there: agree                |                   |
//  unable    | fail                  | withdraw; fail                  | -                 | -
//  time      | fail                  | withdraw; fail                  | -                 | -
//
// A member that is lost ends the round, and the agreement with it. Once a step holds it is never taken back: a rank may
// have stopped there.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <vector>

#include "base/ids.hpp"
#include "base/time.hpp"
#include "wire/agent_message.hpp"
#include "wire/step_words.hpp"

namespace ddl::core {

// How long an answer is waited for, and so how long a rank may wait at a step that is proposed.
inline constexpr Duration kStepAnswerLimit = std::chrono::seconds(2);

class StepAgreement {
public:
    enum class Phase : std::uint8_t { kAsking, kProposing, kAgreed, kPassed, kFailed };

    // Each step that changes something is followed by take_order(): what all members are to be told now.
    StepAgreement(std::set<PeerId> members, Instant now);
    void heard(PeerId member, const wire::StepReport& report, Instant now);
    void time(Instant now);

    // Without generation and time left, which the coordinator knows.
    [[nodiscard]] std::optional<wire::StepOrder> take_order();
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return answers_by_;
    }
    [[nodiscard]] Phase phase() const {
        return phase_;
    }

private:
    void propose(Instant now);
    void fail();
    void tell(wire::StepAction action);

    std::set<PeerId> members_;
    Phase phase_ = Phase::kAsking;
    std::uint32_t number_ = 0;     // of the last order
    std::uint64_t last_step_ = 0;  // that any rank has asked about
    std::uint64_t step_ = 0;       // proposed, or agreed on
    std::uint64_t distance_ = 2;   // from the one to the other; doubled after each refusal
    std::set<PeerId> answers_;     // to the last order
    std::optional<Instant> answers_by_;
    std::optional<wire::StepOrder> order_;
};

// What an agent does for its workers, and its answer. `words`: of all of its workers, null for one that has never
// called. `now`: on the clock that workers read.
[[nodiscard]] wire::StepReport carry_out(const wire::StepOrder& order, const std::vector<wire::StepWords*>& words,
                                         std::chrono::milliseconds now);

}  // namespace ddl::core
