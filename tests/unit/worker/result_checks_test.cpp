// Each history is a word of events: see play().
#include "worker/nccl/result_checks.hpp"

#include <gtest/gtest.h>

#include <string_view>

namespace ddl::worker {
namespace {

// L: call(). G: get(). F: PyTorch launches. c: a check passes. C: a check fails. E: call() fails. S: the next step is
// saved. U: an optimizer's step. R: a known risk. B: the round breaks. A: one communicator is aborted. I: all closed.
// N: a new round. w: wait() passes.
ResultChecks play(std::string_view history) {
    ResultChecks checks;
    std::uint64_t step = 0;
    for (const char event : history) {
        switch (event) {
            case 'L':
                checks.on_launches(1, ResultChecks::Handles::kSupervised);
                break;
            case 'G':
                checks.on_launches(1, ResultChecks::Handles::kUnseen);
                break;
            case 'F':
                checks.on_foreign_launches(1);
                break;
            case 'c':
                checks.on_check_passed();
                break;
            case 'w':
                checks.on_wait_passed();
                break;
            case 'C':
                checks.on_check_failed();
                break;
            case 'E':
                checks.on_call_failed();
                break;
            case 'S':
                checks.on_save(++step);
                break;
            case 'U':
                checks.on_update();
                break;
            case 'R':
                checks.on_risk("remedy");
                break;
            case 'B':
                checks.on_round_broken();
                break;
            case 'N':
                checks.on_new_round();
                break;
            case 'A':
                checks.on_abort();
                break;
            default:
                checks.on_idle();
        }
    }
    return checks;
}

TEST(ResultChecks, StateStaysAndMayBeSaved) {
    for (const char* history : {"B", "SSBS", "LwA", "LBC", "GBC", "FBC", "FcUSFcUSFBC", "GcGcGBE", "LLcLLcLBE", "GIB",
                                "GSS", "LAEC", "GAECBA", "GAEc", "GAI", "FRcFBC", "FcFSFBC"}) {
        EXPECT_EQ(play(history).doubt(), "") << history;
        EXPECT_TRUE(play(history).may_save()) << history;
    }
}

TEST(ResultChecks, StateStaysButIsNotSavedIfAProgramThatChecksHasNotSeenTheBreak) {
    for (const char* history : {"LwB", "LwBE", "LcLcB", "GcGcB", "GccBS", "FcFcBU", "FFcFFcFB", "GGcGcBCNIGGB"}) {
        EXPECT_EQ(play(history).doubt(), "") << history;
        EXPECT_FALSE(play(history).may_save()) << history;
    }
}

TEST(ResultChecks, StateIsInDoubt) {
    for (const char* history :
         {"LB", "LcB", "LBE", "GB", "BF", "GcB", "GcGcGGB", "GccSSB", "GSSBC", "GcGcGBSC", "FcFcFBUC", "FcFcRBC",
          "FBCF", "GA", "GcGcGAcBC", "GBI", "FIB", "GcGcBCNIGGB", "ccIGB"}) {
        EXPECT_NE(play(history).doubt(), "") << history;
        EXPECT_FALSE(play(history).may_save()) << history;
    }
    EXPECT_EQ(play("FRBC").doubt(), "remedy");
}

TEST(ResultChecks, AnAbortIsUnreportedUntilACallFails) {
    for (const char* history : {"GA", "LA", "FACA"}) {
        EXPECT_TRUE(play(history).has_unreported_abort()) << history;
    }
    for (const char* history : {"A", "LwA", "GAE", "GAC", "GBA"}) {
        EXPECT_FALSE(play(history).has_unreported_abort()) << history;
    }
}

}  // namespace
}  // namespace ddl::worker
