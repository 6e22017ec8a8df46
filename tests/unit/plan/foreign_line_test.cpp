// Reading another launcher's command line by its table.
#include "plan/launchers/foreign_line.hpp"
#include "plan/flags/typed_flag.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include "support/messages.hpp"

namespace ddl::plan {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

constexpr std::array kTable = {
    ForeignFlag{"num_nodes", "", 'n', "N", Support::kSame, "nodes"},
    ForeignFlag{"num_gpus", "num_accelerators", '\0', "N", Support::kSame, "workers"},
    ForeignFlag{"module", "", 'm', "", Support::kSame, "a module"},
    ForeignFlag{"save_pid", "", '\0', "", Support::kNoEffect, "nothing to save"},
    ForeignFlag{"autotuning", "", '\0', "MODE", Support::kRefused, "elsewhere"},
};

std::string foreign_error(const std::vector<std::string>& words) {
    const Result<ForeignWords> read = read_foreign_line(kTable, words);
    return read ? "no error" : read.error().message;
}

TEST(ForeignLine, ReadsValuesInEverySpelling) {
    for (const std::vector<std::string>& words :
         std::vector<std::vector<std::string>>{{"--num_gpus", "2", "x"},
                                               {"--num-gpus=2", "x"},
                                               {"--num_accelerators", "2", "x"},
                                               {"--num_g", "2", "x"},
                                               {"--num_gpus=1", "--num_gpus=2", "x"}}) {
        const Result<ForeignWords> read = read_foreign_line(kTable, words);
        ASSERT_TRUE(read) << words.front() << ": " << read.error().message;
        EXPECT_EQ(read->text("num_gpus"), "2") << words.front();
        EXPECT_THAT(read->program, ElementsAre("x"));
    }
}

TEST(ForeignLine, ReadsValuesAttachedToALetter) {
    for (const char* word : {"-n2", "-n=2"}) {
        EXPECT_EQ(read_foreign_line(kTable, {word, "x"})->text("num_nodes"), "2") << word;
    }
    EXPECT_EQ(read_foreign_line(kTable, {"-na=b", "x"})->text("num_nodes"), "a=b");
    EXPECT_THAT(foreign_error({"-z2", "x"}), HasSubstr("-z2: no such flag"));
}

TEST(ForeignLine, ReadsLettersThatShareADash) {
    const Result<ForeignWords> read = read_foreign_line(kTable, {"-mna b", "x"});
    ASSERT_TRUE(read) << read.error().message;
    EXPECT_TRUE(read->has("module"));
    EXPECT_EQ(read->text("num_nodes"), "a b");
    EXPECT_THAT(foreign_error({"-mz", "x"}), HasSubstr("-mz: "));
}

TEST(ForeignLine, EndsAtTheProgram) {
    EXPECT_THAT(read_foreign_line(kTable, {"--module", "m", "--module", "--nonsense"})->program,
                ElementsAre("m", "--module", "--nonsense"));
    EXPECT_THAT(read_foreign_line(kTable, {"--module", "--", "--odd"})->program, ElementsAre("--odd"));
    EXPECT_THAT(read_foreign_line(kTable, {})->program, IsEmpty());
    EXPECT_EQ(read_foreign_line(kTable, {"-n", "-1", "x"})->text("num_nodes"), "-1");
    EXPECT_FALSE(read_foreign_line(kTable, {"x"})->has("module"));
}

TEST(ForeignLine, NamesWhatIsWrong) {
    EXPECT_THAT(foreign_error({"--num_gpu_s", "1"}), HasSubstr("did you mean --num_gpus?"));
    EXPECT_THAT(foreign_error({"--zzzzzzzz"}), HasSubstr("--zzzzzzzz" + messages::kNoSuchFlag));
    EXPECT_THAT(foreign_error({"--num", "1"}), HasSubstr("can mean --num_nodes or --num_gpus"));
    EXPECT_THAT(foreign_error({"-z"}), HasSubstr("-z: no such flag"));
    EXPECT_THAT(foreign_error({"--num_gpus"}), HasSubstr("needs a value (N)"));
    EXPECT_THAT(foreign_error({"--num_gpus", "--module"}), HasSubstr("needs a value (N)"));
    EXPECT_THAT(foreign_error({"--module=1"}), HasSubstr("takes no value, but \"1\" was given"));
    EXPECT_EQ(foreign_error({"--autotuning", "tune", "x"}), "--autotuning: elsewhere");
}

TEST(ForeignLine, TakesOurFlagsByTheirWholeNames) {
    const Result<ForeignWords> read = read_foreign_line(
        kTable,
        {"--events=e", "--module", "--max_restarts", "2", "--env", "A=1", "--strict", "--num_gpus=2", "x", "--quiet"});
    ASSERT_TRUE(read) << read.error().message;
    EXPECT_EQ(read->own[Flag::kEvents]->text, "e");
    EXPECT_EQ(read->own[Flag::kMaxRestarts]->text, "2");
    EXPECT_TRUE(read->own.is_on(Flag::kStrict));
    EXPECT_FALSE(read->own[Flag::kModule]) << "the launcher's own";
    EXPECT_FALSE(read->own[Flag::kQuiet]) << "the script's";
    EXPECT_EQ(read->own.inherited.size(), 1U);
    EXPECT_EQ(read->text("num_gpus"), "2");
    EXPECT_THAT(foreign_error({"--max_restart", "2"}), HasSubstr("no such flag"));
    EXPECT_THAT(foreign_error({"--events"}), HasSubstr("--events: needs a value (FILE)"));
    EXPECT_THAT(foreign_error({"--num_gpus=2\r"}), HasSubstr("a carriage return"));
}

TEST(ForeignLine, OurFlagsGoBeforeWhatTheLineDoesUnasked) {
    Requested line;
    line.set(Flag::kWorkerStore, {"worker", "deepspeed", true});
    line.set(Flag::kNprocPerNode, {"2", "--num_gpus", true});
    Requested own;
    own.set(Flag::kWorkerStore, {"agent", "--worker-store", true});
    own.set(Flag::kNprocPerNode, {"2", "--nproc-per-node", true});
    EXPECT_TRUE(add_own_flags(line, own)) << "both say the same";
    EXPECT_EQ(line[Flag::kWorkerStore]->text, "agent");
    own.set(Flag::kNprocPerNode, {"4", "--nproc-per-node", true});
    line.set(Flag::kNprocPerNode, {"2", "--num_gpus", true});
    const Result<void> added = add_own_flags(line, own);
    ASSERT_FALSE(added);
    EXPECT_EQ(added.error().message,
              "--nproc-per-node: conflicts with --num_gpus, which sets the same thing; use only that flag");
}

TEST(ForeignLine, NamesWhatHasNoEffect) {
    for (const auto& [word, notes] : {std::pair<std::string, std::vector<std::string>>{"--module", {}},
                                      {"--save_pid", {"ignored (no effect): --save_pid"}}}) {
        Requested requested;
        pass_on_common(kTable, *read_foreign_line(kTable, {word, "x"}), requested);
        EXPECT_EQ(requested.notes, notes);
    }
}

TEST(ForeignLine, HelpLeavesOutWhatIsRefused) {
    EXPECT_THAT(foreign_help("usage", kTable), HasSubstr("-n, --num_nodes N"));
    EXPECT_THAT(foreign_help("usage", kTable), HasSubstr("ignored (no effect): nothing to save"));
    EXPECT_THAT(foreign_help("usage", kTable), Not(HasSubstr("autotuning")));
}

}  // namespace
}  // namespace ddl::plan
