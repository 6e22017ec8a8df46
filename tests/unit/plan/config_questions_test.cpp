// The conversation of `ddlaunch config`, with a person who has a list of answers.
#include "plan/config/config_questions.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>

#include "base/text.hpp"
#include "plan/flags/grammar.hpp"
#include "support/messages.hpp"

namespace ddl::plan {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

struct Talk {
    std::string settings;  // or the error
    std::string heard;     // all that was asked and told
};

// Behind the last answer the person presses Enter, or with `leaves` is gone.
Talk talk(std::deque<std::string> answers, bool leaves = false) {
    Talk result;
    const Person person{[&](const std::string& question) -> std::optional<std::string> {
                            result.heard += question + "\n";
                            if (answers.empty()) {
                                return leaves ? std::nullopt : std::optional<std::string>("");
                            }
                            std::string answer = answers.front();
                            answers.pop_front();
                            return answer;
                        },
                        [&](const std::string& line) {
                            result.heard += line + "\n";
                        }};
    const Result<std::vector<ConfigLine>> lines = ask_for_config(person, "n0");
    std::vector<std::string> texts;
    for (const ConfigLine& line : lines.value_or(std::vector<ConfigLine>())) {
        texts.push_back(std::string(info(line.flag).name) + "=" + line.value);
    }
    result.settings = lines ? join(texts, " ") : lines.error().message;
    return result;
}

TEST(ConfigQuestions, EnterGivesAJobOnOneMachine) {
    const Talk one = talk({});
    EXPECT_EQ(one.settings, "nproc-per-node=auto max-restarts=0 bind=none");
    EXPECT_THAT(one.heard, Not(HasSubstr("the others connect to")));
    const std::vector<ConfigLine> lines = default_config();
    ASSERT_EQ(lines.size(), 3U);
    EXPECT_EQ(lines.front(), (ConfigLine{Flag::kNprocPerNode, "auto", 0}));
}

TEST(ConfigQuestions, SeveralMachinesByHand) {
    const Talk fixed = talk({"hand", "", "", "8", "3/1h", "numa", "logs", "A=1", "B=2"});
    EXPECT_EQ(
        fixed.settings,
        "nnodes=2 rdzv-endpoint=n0 nproc-per-node=8 max-restarts=3/1h bind=numa log-dir=logs tee=3 env=A=1 env=B=2");
    EXPECT_THAT(fixed.heard, Not(HasSubstr("arrives late")));
    const Talk elastic = talk({"hand", "2:4", "h7:1234", "at-checkpoint", "2"});
    EXPECT_EQ(elastic.settings,
              "nnodes=2:4 rdzv-endpoint=h7:1234 scale-up=at-checkpoint nproc-per-node=2 max-restarts=0 bind=none");
}

TEST(ConfigQuestions, BySshAndSlurmOthersSayWhoIsThere) {
    EXPECT_EQ(talk({"ssh", "machines"}).settings, "hostfile=machines max-restarts=0 bind=none");
    const Talk slurm = talk({"slurm"});
    EXPECT_EQ(slurm.settings, "nproc-per-node=auto max-restarts=0 bind=none");
    EXPECT_THAT(slurm.heard, HasSubstr("srun --ntasks-per-node=1"));
}

TEST(ConfigQuestions, BadAnswersAreAskedForAgainWithTheReason) {
    const Talk one =
        talk({"two", "hand", "4:2", "2", "localhost", "h1", "none", "2", "-1", "1", "gpu", "none", "", "A"});
    EXPECT_EQ(one.settings, "nnodes=2 rdzv-endpoint=h1 nproc-per-node=2 max-restarts=1 bind=none");
    for (const std::string& reason : std::vector<std::string>{
             "\"two\" is not one of one, hand, ssh, slurm", messages::kBoundsReversed,
             "\"localhost\" would make each machine connect", messages::of(parse_count("none", 0, 1)) + "; or auto",
             "\"gpu\" is not one of none, numa, cores", "\"A\" is not NAME=VALUE"}) {
        EXPECT_THAT(one.heard, HasSubstr(reason));
    }
}

TEST(ConfigQuestions, AnEndOfAnswersWritesNothing) {
    EXPECT_THAT(talk({"hand", "2"}, true).settings, HasSubstr("nothing was written"));
}

TEST(ConfigQuestions, SaysHowToUseTheFile) {
    EXPECT_EQ(how_to_use({{Flag::kNprocPerNode, "2", 0}}, "a b.conf"),
              "Start a job:  ddlaunch --config 'a b.conf' train.py\n"
              "See what it would do:  ddlaunch --config 'a b.conf' --dry-run train.py\n");
    EXPECT_THAT(how_to_use({{Flag::kRdzvEndpoint, "h", 0}}, "f"), HasSubstr("Start a job, on each machine:  ddlaunch"));
}

}  // namespace
}  // namespace ddl::plan
