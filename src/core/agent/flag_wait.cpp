#include "core/agent/flag_wait.hpp"

#include <algorithm>
#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"

namespace ddl::core {
namespace {

constexpr std::chrono::minutes kFlagLookInterval(1);
// An unused flag is reported after this time, by which most programs have loaded their model and data.
constexpr std::chrono::minutes kFlagTimeout(10);

std::string given_value(const plan::LaunchPlan& plan, const char* flag) {
    const auto found = std::ranges::find(plan.given_flags, flag, &plan::Variable::name);
    return found == plan.given_flags.end() ? "" : found->value;
}

}  // namespace

FlagWait::FlagWait(const plan::LaunchPlan& plan) {
    if (plan.test.when == plan::NodeTest::kOnly) {
        return;
    }
    if (plan.job.snapshots) {
        flags_.push_back({"--snapshots", &ProgramSigns::has_trainer,
                          "ddlaunch did not detect a Hugging Face, Lightning or Megatron trainer",
                          "for a loop of your own, use ddlaunch.Training. If you do use such a trainer, run python "
                          "without -I, -E or -S, and without a wrapper that resets the environment"});
        flags_.back().warns_after_stop = true;
    }
    if (plan.chooses_snapshot) {
        const std::string choice = given_value(plan, "--resume");
        flags_.push_back({"--resume=" + choice, &ProgramSigns::uses_snapshots,
                          "the program has not looked for snapshots. A trainer needs --snapshots, and the program's "
                          "own --resume goes behind its name"});
        flags_.back().warns_after_stop = parse_integer(choice).has_value();
        flags_.back().is_required = parse_integer(choice) && given_value(plan, "--allow-inexact") != "on";
    }
    const plan::Supervision& supervision = plan.supervision;
    if (supervision.ends_at && supervision.end_notice > Duration::zero() &&
        !given_value(plan, "--end-notice").empty()) {
        flags_.push_back({"--end-notice", &ProgramSigns::asks_for_checkpoints,
                          "the program has neither used snapshots nor called checkpoint_requested()"});
    }
}

void FlagWait::begin_round(bool has_rank_0, Instant now) {
    has_rank_0_ = has_rank_0;
    if (!look_at_) {
        began_ = now;
        look_at_ = now + kFlagLookInterval;
    }
}

std::vector<Say> FlagWait::on_deadline(const ProgramSigns& signs, Instant now) {
    look_at_ = now + kFlagLookInterval;
    return look(signs, now - began_);
}

std::vector<Say> FlagWait::on_job_end(const ProgramSigns& signs, bool was_cut_short) {
    std::erase_if(flags_, [was_cut_short](const WaitingFlag& flag) { return was_cut_short && !flag.warns_after_stop; });
    if (!std::exchange(look_at_, std::nullopt)) {  // No worker has run on this node, so there is nothing to report.
        flags_.clear();
    }
    return look(signs, std::nullopt);
}

std::string FlagWait::refusal() const {
    const auto unused = std::ranges::find(flags_, true, &WaitingFlag::is_required);
    if (unused == flags_.end()) {
        return "";
    }
    return concat({"the program has not used ", unused->name,
                   ", so it has not gone back to that step; to accept that, ", "pass --allow-inexact"});
}

std::vector<Say> FlagWait::look(const ProgramSigns& signs, std::optional<Duration> elapsed) {
    std::vector<Say> lines;
    for (WaitingFlag& flag : flags_) {
        const bool is_due = !elapsed || *elapsed >= kFlagTimeout;
        if (signs.*flag.sign && flag.has_warned) {
            lines.push_back({LogLevel::kInfo, flag.name + ": the program has begun to use it"});
        } else if (!(signs.*flag.sign) && has_rank_0_ && is_due && !std::exchange(flag.has_warned, true)) {
            const std::string finding =
                elapsed ? concat({" has had no effect yet after ", std::to_string(kFlagTimeout.count()), " min"})
                        : " had no effect";
            lines.push_back({LogLevel::kWarning,
                             {.what = flag.name + finding,
                              .why = std::string(flag.explanation),
                              .remedy = std::string(flag.remedy)}});
        }
    }
    std::erase_if(flags_, [&signs](const WaitingFlag& flag) { return signs.*flag.sign; });
    return lines;
}

}  // namespace ddl::core
