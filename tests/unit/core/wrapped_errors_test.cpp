// Errors that reach a rank's output inside another: in an exception group, after a colon, or from another rank.
// The texts are those of Python 3.11 and PyTorch 2.16, with shorter paths.
#include <string>
#include <vector>

#include <gmock/gmock.h>

#include "base/text.hpp"
#include "core/agent/last_words.hpp"
#include "core/rounds/failure_streak.hpp"
#include "core/rounds/first_cause.hpp"
#include "core/rounds/restart_policy.hpp"
#include "wire/agent_message.hpp"

namespace ddl::core {
namespace {

constexpr const char* kFullDisk = "OSError: [Errno 28] No space left on device";
constexpr const char* kClosedPair = "RuntimeError: [pair.cc:553] Connection closed by peer [10.0.0.2]:37559";
constexpr const char* kLedTo = "\nThe above exception was the direct cause of the following exception:\n\n";

std::string with_margin(const std::string& margin, const std::string& text) {
    std::string result;
    for (const std::string_view line : split(std::string_view(text).substr(0, text.size() - 1), '\n')) {
        result += margin + std::string(line) + "\n";
    }
    return result;
}

std::string thrown(const std::string& error, const std::string& mark = "") {
    return "Traceback (most recent call last):" + mark + "\n  File \"save.py\", line 5, in put\n    stream.write(x)\n" +
           "    ^^^^^^^^^^^^^^^\n" + error + "\n";
}

std::string group_of(const std::vector<std::string>& members) {
    std::string text =
        "  + Exception Group Traceback (most recent call last):\n  |   File \"train.py\", line 9, in main\n"
        "  |     async with asyncio.TaskGroup() as tasks:\n  | ExceptionGroup: unhandled errors in a TaskGroup (" +
        std::to_string(members.size()) + (members.size() == 1 ? " sub-exception)\n" : " sub-exceptions)\n");
    for (std::size_t i = 0; i < members.size(); ++i) {
        text += std::string(i == 0 ? "  +-" : "    ") + "+---------------- " + std::to_string(i + 1) +
                " ----------------\n" + with_margin("    | ", members[i]);
    }
    return text + "    +------------------------------------\n";
}

wire::Death rank_that_printed(const std::string& text, int rank = 0) {
    wire::Death death;
    death.rank = rank;
    death.node = "h" + std::to_string(rank / 2);
    death.status = 1;
    for (const std::string_view line : split(text, '\n')) {
        if (!line.empty()) {
            death.stderr_tail.emplace_back(line);
        }
    }
    return death;
}

// Checks stderr with and without PyTorch's prefix, the few lines that an agent sends, and an error file.
void expect_cause(const std::string& text, const LastWords& expected) {
    for (const std::string& printed : {text, with_margin("[rank3]: ", text), "| a | table |\n| 1 | 2 |\n" + text}) {
        const std::vector<std::string> lines = rank_that_printed(printed).stderr_tail;
        EXPECT_EQ(last_words("", lines), expected) << printed;
        EXPECT_EQ(last_words("", lines_of_error(lines, wire::kMaxStderrTailLines)), expected) << printed;
    }
    EXPECT_EQ(last_words(text, {}), expected) << text;
}

TEST(WrappedErrors, OfAGroupTheFirstMemberCounts) {
    const LastWords disk{Words::kOwnError, kFullDisk};
    const std::string other = thrown("KeyError: 'c'");
    expect_cause(group_of({thrown(kFullDisk)}), disk);
    expect_cause(group_of({kFullDisk + std::string("\n"), "KeyError: 1\n"}), disk);
    expect_cause(group_of({thrown(kFullDisk), other, other, other, other, thrown(kClosedPair)}), disk);
    expect_cause(group_of({thrown(kClosedPair), other}), {Words::kPeerLost, kClosedPair});
    expect_cause(group_of({"Stopped\n"}), {Words::kOwnError, "Stopped"});
}

TEST(WrappedErrors, GroupsMayBeChained) {
    const LastWords disk{Words::kOwnError, kFullDisk};
    const std::string other = thrown("RuntimeError: cannot save");
    expect_cause(group_of({thrown(kFullDisk)}) + kLedTo + other, disk);
    expect_cause(thrown(kFullDisk) + kLedTo + group_of({other}), disk);
    expect_cause(group_of({thrown(kFullDisk) + kLedTo + other, other, other, other}), disk);
    expect_cause(group_of({other}) + group_of({thrown(kFullDisk)}), disk);
}

TEST(WrappedErrors, GroupsMayBeNested) {
    expect_cause(R"(  + Exception Group Traceback (most recent call last):
  |   File "g.py", line 10, in outer
  | ExceptionGroup: outer (2 sub-exceptions)
  +-+---------------- 1 ----------------
    | Exception Group Traceback (most recent call last):
    |   File "g.py", line 9, in inner
    | ExceptionGroup: inner (2 sub-exceptions)
    +-+---------------- 1 ----------------
      | Traceback (most recent call last):
      |   File "g.py", line 5, in disk
      | OSError: [Errno 28] No space left on device
      +---------------- 2 ----------------
      | ValueError: b
      +------------------------------------
    +---------------- 2 ----------------
    | KeyError: 'c'
    +------------------------------------
)",
                 {Words::kOwnError, kFullDisk});
}

TEST(WrappedErrors, ABarInSourceCodeIsNoMargin) {
    expect_cause(thrown("    | os.O_CREAT\n    )\nTypeError: no"), {Words::kOwnError, "TypeError: no"});
}

TEST(WrappedErrors, ALineThatEndsInAColonGoesOn) {
    const std::string compiler = "torch._dynamo.exc.BackendCompilerFailed: backend='inductor' raised:";
    const std::string advice = "\n\nSet TORCHDYNAMO_VERBOSE=1 for the internal stack trace";
    const std::string disk = thrown(compiler + "\n" + kFullDisk + advice);
    const std::string other = thrown(compiler + "\nLoweringException: in f:\n  AssertionError: 3" + advice);
    expect_cause(disk, {.kind = Words::kOwnError, .error = compiler, .continued = std::string(" ") + kFullDisk});
    EXPECT_EQ(last_words(other, {}).continued, " LoweringException: in f: AssertionError: 3");
    EXPECT_EQ(last_words(group_of({thrown("ValueError: bad:"), "KeyError\n"}), {}).continued, "");
    EXPECT_THAT(describe_with_error(rank_that_printed(disk)), ::testing::HasSubstr(kFullDisk));
    EXPECT_FALSE(is_same_failure(rank_that_printed(disk), rank_that_printed(other)));
}

std::string failed_save(const std::vector<std::string>& ranks) {
    std::string text =
        thrown("torch.distributed.checkpoint.api.CheckpointException: CheckpointException ranks:dict_keys([" +
               join(ranks, ", ") + "])");
    for (const std::string& rank : ranks) {
        text += thrown(kFullDisk, " (RANK " + rank + ")");
    }
    return text;
}

// Judges a round of three nodes with two ranks each. The deaths are in the order of their times.
wire::Death cause_among(const std::vector<wire::Death>& deaths) {
    std::vector<DatedDeath> dated;
    for (const wire::Death& death : deaths) {
        dated.push_back({death, Instant(std::chrono::milliseconds(100 * std::ssize(dated)))});
    }
    return first_cause(dated, {}, {{"h0", 0, 2}, {"h1", 2, 2}, {"h2", 4, 2}}).front();
}

wire::Death cause_if_printed(const std::string& text, const std::vector<int>& ranks) {
    std::vector<wire::Death> deaths;
    for (const int rank : ranks) {
        deaths.push_back(rank_that_printed(text, rank));
    }
    return cause_among(deaths);
}

TEST(WrappedErrors, ACheckpointListsItsFailedRanks) {
    const LastWords words{.kind = Words::kOwnError, .error = kFullDisk, .failed_ranks = {1, 2, 3, 4, 15}};
    const std::string text = failed_save({"1", "2", "3", "4", "15"});
    expect_cause(text, words);
    expect_cause(text + kLedTo + thrown("RuntimeError: cannot save"), words);
    expect_cause(text + thrown("KeyError"), {Words::kOwnError, "KeyError"});
    EXPECT_TRUE(has_lost_a_peer(rank_that_printed(text, 5))) << "the round waits for a listed rank";
    EXPECT_FALSE(has_lost_a_peer(rank_that_printed(text, 2)));
}

TEST(WrappedErrors, TheListedRankIsTheCauseHoweverLateItPrints) {
    const wire::Death one = cause_if_printed(failed_save({"3"}), {0, 4, 2, 3});
    EXPECT_EQ(one.rank, 3);
    EXPECT_FALSE(one.undecided);
    const wire::Death node = cause_if_printed(failed_save({"2", "3"}), {0, 4, 2, 3});
    EXPECT_EQ(node.rank, 2);
    EXPECT_FALSE(node.undecided);
    EXPECT_TRUE(cause_if_printed(failed_save({"2", "5"}), {0, 2, 5}).undecided) << "two nodes have failed";
}

TEST(WrappedErrors, NoNodeIsBlamedIfTheListedRankShowsNoError) {
    EXPECT_TRUE(cause_if_printed(failed_save({"3"}), {0}).undecided);
    const wire::Death listed = rank_that_printed(thrown(kClosedPair), 1);
    EXPECT_TRUE(cause_among({rank_that_printed(failed_save({"1"}), 0), listed}).undecided);
    EXPECT_FALSE(cause_if_printed(failed_save({"x"}), {0}).undecided) << "an unreadable list names nobody";
}

TEST(WrappedErrors, TheNumbersOfAnotherGroupBlameNoHealthyNode) {
    const wire::Death alone =
        cause_among({rank_that_printed(failed_save({"0"}), 4), rank_that_printed(thrown(kClosedPair), 0)});
    EXPECT_EQ(alone.rank, 4);
    EXPECT_FALSE(alone.undecided);
    const wire::Death in_subgroup = cause_if_printed(failed_save({"1"}), {4, 5});
    EXPECT_EQ(in_subgroup.node, "h2");
    EXPECT_TRUE(in_subgroup.undecided);
}

}  // namespace
}  // namespace ddl::core
