// One step for all ranks: the table of core/rounds/step_agreement.hpp, and the agent's part.
#include <gmock/gmock.h>

#include "core/rounds/step_agreement.hpp"
#include "unit/core/effect_text.hpp"

namespace ddl::core {
namespace {

using Phase = StepAgreement::Phase;
using std::chrono::milliseconds;

class Agreement : public ::testing::Test {
protected:
    // What all are told, or "-".
    std::string told() {
        const auto order = agreement_.take_order();
        number_ = order ? order->number : number_;
        return order ? text_of(*order) : "-";
    }
    std::string report(int node, std::uint64_t last_step, bool accepted = false) {
        agreement_.heard(PeerId(node), {{}, number_, true, last_step, accepted, false}, now_);
        return told();
    }
    std::string unable(int node) {
        agreement_.heard(PeerId(node), {{}, number_, false, 0, false, false}, now_);
        return told();
    }
    void pass(int node) {
        agreement_.heard(PeerId(node), {{}, 0, true, 0, false, true}, now_);
    }
    std::string time() {
        now_ = agreement_.next_deadline().value_or(now_);
        agreement_.time(now_);
        return told();
    }
    void propose() {
        told();
        report(0, 7);
        report(1, 9);
    }
    void agree() {
        propose();
        report(0, 8, true);
        report(1, 10, true);
    }

    Instant now_{std::chrono::hours(1)};
    StepAgreement agreement_{{PeerId(0), PeerId(1)}, now_};
    std::uint32_t number_ = 0;
};

TEST_F(Agreement, IsReachedInTwoRoundTrips) {
    EXPECT_EQ(told(), "steps ask");
    EXPECT_EQ(report(0, 9), "-");
    EXPECT_EQ(report(1, 7), "steps propose 11") << "two after the last that any rank has begun";
    EXPECT_EQ(report(1, 8, true), "-");
    EXPECT_EQ(report(0, 10, true), "steps agree 11");
    pass(1);
    EXPECT_EQ(agreement_.phase(), Phase::kAgreed);
    EXPECT_FALSE(agreement_.next_deadline()) << "never taken back";
    pass(0);
    EXPECT_EQ(agreement_.phase(), Phase::kPassed);
}

TEST_F(Agreement, ARefusalLeadsFurther) {
    propose();
    EXPECT_EQ(report(0, 12), "steps propose 16") << "twice the distance, and nobody else is waited for";
    EXPECT_EQ(report(1, 17), "steps propose 25");
    EXPECT_EQ(report(0, 20, true), "-");
    EXPECT_EQ(report(0, 21, true), "-") << "one answer each";
    EXPECT_EQ(report(1, 20, true), "steps agree 25");
}

TEST_F(Agreement, ALateAnswerToAnOlderOrderCountsForNothing) {
    propose();
    report(0, 12);
    agreement_.heard(PeerId(1), {{}, number_ - 1, true, 9, true, false}, now_);
    agreement_.heard(PeerId(0), {{}, number_, true, 9, true, false}, now_);
    EXPECT_EQ(told(), "-");
    EXPECT_EQ(agreement_.phase(), Phase::kProposing);
    agreement_.heard(PeerId(7), {{}, number_, true, 9, true, false}, now_);
    EXPECT_EQ(agreement_.phase(), Phase::kProposing) << "no member";
}

TEST_F(Agreement, FailsWhereARankNeverAsks) {
    told();
    EXPECT_EQ(unable(1), "-") << "nothing to take back";
    EXPECT_EQ(agreement_.phase(), Phase::kFailed);
    EXPECT_EQ(report(0, 3), "-");
}

TEST_F(Agreement, AProposalIsWithdrawn) {
    propose();
    EXPECT_EQ(unable(1), "steps withdraw 11");
    EXPECT_EQ(agreement_.phase(), Phase::kFailed);
}

TEST_F(Agreement, NobodyWaitsForLongerThanItsLimit) {
    propose();
    const Instant before = now_;
    EXPECT_EQ(time(), "steps withdraw 11");
    EXPECT_EQ(now_ - before, kStepAnswerLimit);
    EXPECT_EQ(agreement_.phase(), Phase::kFailed);
}

TEST_F(Agreement, AsksForALimitedTime) {
    told();
    EXPECT_EQ(time(), "-");
    EXPECT_EQ(agreement_.phase(), Phase::kFailed);
}

TEST_F(Agreement, EndsWhenTheRanksRunAway) {
    propose();
    std::uint64_t last = 11;
    for (int i = 0; i < 100 && agreement_.phase() == Phase::kProposing; ++i) {
        report(0, last *= 4);
    }
    EXPECT_EQ(agreement_.phase(), Phase::kFailed);
}

// ---- the agent's part -------------------------------------------------------------------------------------------

struct Workers {
    wire::StepWords first{}, second{};
    std::vector<wire::StepWords*> both{&first, &second};

    wire::StepReport order(wire::StepAction action, std::uint64_t step = 0, Duration left = {}) {
        return carry_out({{0, 3}, 5, action, step, left}, both, milliseconds(1000));
    }
};

TEST(CarryOut, TellsHowFarTheWorkersAre) {
    Workers workers;
    EXPECT_FALSE(workers.order(wire::StepAction::kAsk).able) << "none has asked";
    EXPECT_EQ(ask_about(workers.first, 0), wire::StepWord::kGoOn);
    EXPECT_FALSE(workers.order(wire::StepAction::kAsk).able);
    EXPECT_EQ(ask_about(workers.second, 4), wire::StepWord::kGoOn);
    EXPECT_EQ(workers.order(wire::StepAction::kAsk), (wire::StepReport{{0, 3}, 5, true, 4, false, false}));
    workers.both.push_back(nullptr);
    EXPECT_FALSE(workers.order(wire::StepAction::kAsk).able) << "one has not called";
    EXPECT_FALSE(carry_out({}, {}, {}).able);
    workers.both.pop_back();
    workers.first.asked = ~0ULL;  // a worker may write anything
    EXPECT_EQ(workers.order(wire::StepAction::kAsk).last_step, 1ULL << 60U);
}

TEST(CarryOut, AcceptsAStepThatNobodyHasReached) {
    Workers workers;
    static_cast<void>(ask_about(workers.first, 7));
    static_cast<void>(ask_about(workers.second, 9));
    EXPECT_TRUE(workers.order(wire::StepAction::kPropose, 10).accepted);
    EXPECT_FALSE(workers.order(wire::StepAction::kPropose, 9).accepted);
    EXPECT_TRUE(workers.order(wire::StepAction::kPropose, 11).accepted);
    EXPECT_EQ(ask_about(workers.first, 10), wire::StepWord::kGoOn);
    EXPECT_EQ(ask_about(workers.first, 11), wire::StepWord::kWait);
    workers.order(wire::StepAction::kAgree, 11, std::chrono::seconds(3));
    EXPECT_EQ(word_about(workers.first, 11), wire::StepWord::kStop);
    EXPECT_EQ(workers.first.stop_by, 4000U);
    EXPECT_EQ(ask_about(workers.second, 10), wire::StepWord::kGoOn);
    EXPECT_EQ(ask_about(workers.second, 20), wire::StepWord::kStop) << "it asks about each tenth step only";
}

TEST(CarryOut, AStepThatATrainingNeverReachesStopsTheNextOneAtOnce) {
    Workers workers;
    for (wire::StepWords* const words : workers.both) {
        ++words->opened;
        static_cast<void>(ask_about(*words, 100));
        ++words->opened;
    }
    EXPECT_EQ(workers.order(wire::StepAction::kAsk).last_step, 100U);
    EXPECT_TRUE(workers.order(wire::StepAction::kPropose, 102).accepted);
    EXPECT_EQ(ask_about(workers.first, 0), wire::StepWord::kWait);
    EXPECT_FALSE(workers.order(wire::StepAction::kPropose, 104).accepted) << "one is in the next training already";
    workers.order(wire::StepAction::kAgree, workers.order(wire::StepAction::kAsk).last_step + 2);
    EXPECT_EQ(ask_about(workers.second, 1), wire::StepWord::kGoOn);
    EXPECT_EQ(ask_about(workers.second, 2), wire::StepWord::kStop);
}

TEST(CarryOut, WithdrawnIsAsIfNothingHadBeen) {
    Workers workers;
    static_cast<void>(ask_about(workers.first, 7));
    workers.order(wire::StepAction::kPropose, 8);
    EXPECT_EQ(ask_about(workers.first, 8), wire::StepWord::kWait);
    workers.order(wire::StepAction::kWithdraw, 8);
    EXPECT_EQ(word_about(workers.first, 8), wire::StepWord::kGoOn);
}

}  // namespace
}  // namespace ddl::core
