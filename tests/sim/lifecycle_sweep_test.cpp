// Seeded sweeps by environment variables, with kills. seeds.hpp says how to replay one.
//
// SEED acts on the fresh state, DECAY on what a trainer builds after the choice, RATE on each step, and LOG on nothing.
#include <gtest/gtest.h>

#include <algorithm>

#include "sim/lifecycle_call.hpp"
#include "sim/seeds.hpp"

namespace ddl::sim {
namespace {

using state::StepAgreement;
using state::UserLine;
using Variables = std::map<std::string, std::uint64_t>;

class Sweep {
public:
    enum class Outcome : std::uint8_t { kKilled, kRefused, kFinished };

    explicit Sweep(std::uint64_t seed) : job{.dice = Dice(seed)} {
    }

    Outcome launch(const Variables& variables, int rounds) {
        variables_ = variables;
        job.launch.id = wire::LaunchId{job.launch.id + 1};
        job.end_present_agents(false);
        job.join(0);
        job.print("launch with " + testing::PrintToString(variables));
        while (rounds-- > 0) {
            try {
                run_round();
                return Outcome::kFinished;
            } catch (const Killed&) {
                continue;
            } catch (const Refused&) {
                return Outcome::kRefused;
            }
        }
        return Outcome::kKilled;
    }

    TrainingJob job;
    std::uint64_t passed_probations = 0;

private:
    [[nodiscard]] state::ChoiceRequest request() {
        state::ChoiceRequest request{.description = {.named_by = state::NamedBy::kCommand},
                                     .directory = "/out",
                                     .call = {.profile = {std::vector<std::uint64_t>(state::kTraitCount), 1}},
                                     .origin = {.fresh_state = 1 + variables_["SEED"]}};
        for (const auto& [name, value] : variables_) {
            request.origin.variables.push_back({name, value});
        }
        request.digest_of_variable = [this](const std::string& name) {
            return variables_[name];
        };
        return request;
    }

    void run_round() {
        job.begin_round({0});
        job.points_until_kill = job.dice.below(4 * kStepsOfTraining);
        OpenCall call(job, request());
        state::Lifecycle& lifecycle = call.lifecycle();
        ASSERT_TRUE(call.choose());
        const std::string record = job.disk_of(0)[call.place()].record;
        const wire::SnapshotId chosen = call.resume(0);
        const SnapshotContent own{{.draw = variables_["RATE"]}, {variables_["SEED"], variables_["DECAY"]}};
        SnapshotContent state = lifecycle.start({}).loads ? job.contents.at(chosen) : own;
        lifecycle.on_late_state(1 + variables_["DECAY"]);
        call.apply_effects();
        if (lifecycle.is_on_probation()) {
            EXPECT_EQ(job.disk_of(0)[call.place()].record, record);
            job.pass("on probation");
            const auto steps = state.task != own.task
                                   ? StepAgreement::kNone
                                   : job.dice.one_of({StepAgreement::kExact, StepAgreement::kApproximate});
            job.dice.one_in(8) ? lifecycle.on_finish() : lifecycle.on_verdict(steps);
            const std::vector<UserLine> lines = lifecycle.take_lines();
            call.apply_effects();
            const bool has_warned = std::ranges::any_of(lines, [](const UserLine& line) {
                return line.level == LogLevel::kWarning &&
                       line.message.line().find("since the training in /out") != std::string::npos;
            });
            EXPECT_EQ(has_warned, steps == StepAgreement::kApproximate);
            ++passed_probations;
        }
        EXPECT_TRUE(state.task == own.task && state.weights.seed == own.weights.seed &&
                    state.weights.digest == own.weights.digest)
            << "it trains on from another setting";
        while (state.weights.step++ < kStepsOfTraining) {
            call.begin_snapshot();
            call.commit_snapshot(state);
            job.pass("after a snapshot");
        }
        call.finish();
        job.end_present_agents(true);
    }

    Variables variables_;
};

TEST(LifecycleSimulation, ASweepWithRandomFaultsNeverMixesItsSettings) {
    Seeds seeds = chosen_seeds({.count = 500});
    seeds.count = std::min<std::uint64_t>(seeds.count, 500);  // there are few kinds of sweeps
    std::uint64_t passed_probations = 0;
    for (std::uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
        Sweep sweep(seed);
        Dice& dice = sweep.job.dice;
        Variables variables{{"SEED", 0}, {"DECAY", 0}, {"RATE", 0}, {"LOG", 0}};
        for (int launch = 0; launch < 8; ++launch) {
            variables[dice.one_of<const char*>({"SEED", "DECAY", "RATE", "LOG"})] = dice.below(3);
            if (sweep.launch(variables, dice.one_of({1, 1, 3})) == Sweep::Outcome::kRefused) {
                EXPECT_NE(sweep.launch(variables, 1), Sweep::Outcome::kRefused) << "a command is refused twice";
            }
        }
        ASSERT_FALSE(HasFailure()) << sweep.job.transcript << "DDLAUNCH_SIM_SEED=" << seed << ": a sweep went wrong";
        passed_probations += sweep.passed_probations;
    }
    EXPECT_GE(passed_probations, seeds.count / 10);
}

}  // namespace
}  // namespace ddl::sim
