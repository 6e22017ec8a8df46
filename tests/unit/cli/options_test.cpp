// Which command an invocation means: a launch, the store, or a text.
#include "cli/options.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/small_file.hpp"
#include "base/text.hpp"

#include <algorithm>

#include "cli/help.hpp"
#include "plan/flags/compatibility.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/subcommand_table.hpp"
#include "support/messages.hpp"
#include "support/source_path.hpp"
#include "unit/cli/cli_fixture.hpp"

namespace ddl::cli::testing {
namespace {

using plan::Flag;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using ::testing::StartsWith;

plan::ServeStore store_of(const Words& words) {
    const Result<Command> command = command_of(words);
    const plan::ServeStore* store = command ? std::get_if<plan::ServeStore>(&*command) : nullptr;
    EXPECT_NE(store, nullptr) << (command ? "another command" : command.error().message);
    return store == nullptr ? plan::ServeStore{} : *store;
}

TEST(LaunchCommand, IsTheDefault) {
    const Launch launch = launch_of({"--nproc_per_node=4", "./digits", "x"});
    EXPECT_EQ(value_of(launch, Flag::kNprocPerNode), "4");
    EXPECT_THAT(launch.requested.program, ElementsAre("./digits", "x"));
    EXPECT_FALSE(launch.dry_run);
}

TEST(Help, IsThereForEverySubcommand) {
    const std::string main_help = text_of({"--help"});
    EXPECT_EQ(text_of({"help"}), main_help);
    EXPECT_EQ(text_of({"help", "run"}), main_help);
    for (const plan::SubcommandInfo& command : plan::kSubcommands) {
        const std::string name(command.name);
        EXPECT_THAT(main_help, HasSubstr("  ddlaunch " + name + " "));
        EXPECT_THAT(text_of({"help", name}), StartsWith(text_of({name, "--help"})));
        EXPECT_THAT(text_of({"help", name}), HasSubstr("ddlaunch " + name));
        EXPECT_THAT(text_of({"help", name}), StartsWith(std::string(command.description)));
        EXPECT_EQ(subcommand_options(name).empty(), name == "env");
    }
}

TEST(LaunchCommand, MayBeCalledRun) {
    EXPECT_THAT(launch_of({"run", "--nnodes=2", "train.py"}).requested.program, ElementsAre("train.py"));
    EXPECT_THAT(launch_of({"run", "run"}).requested.program, ElementsAre("run"));
    EXPECT_THAT(launch_of({"./run"}).requested.program, ElementsAre("./run"));
    EXPECT_THAT(launch_of({"--nnodes=2", "run"}).requested.program, ElementsAre("run"));
}

TEST(LaunchCommand, WithoutAProgramIsForThePlanToRefuse) {
    EXPECT_EQ(error_of({}), "no error");
    EXPECT_THAT(launch_of({"--standalone"}).requested.program, IsEmpty());
}

TEST(LaunchCommand, DryRunIsTyped) {
    EXPECT_TRUE(launch_of({"--dry-run", "x"}).dry_run);
    EXPECT_TRUE(launch_of({"--dry_run", "x"}).dry_run);
    EXPECT_FALSE(launch_of({"x", "--dry-run"}).dry_run);
}

TEST(LaunchCommand, WorksWithoutEvenAProgramName) {
    EXPECT_TRUE(parse(0, nullptr, {}).has_value());
}

TEST(Texts, Version) {
    EXPECT_THAT(text_of({"--version"}), StartsWith("ddlaunch "));
    EXPECT_THAT(text_of({"--version"}), HasSubstr("."));
}

TEST(Texts, HelpIsOneLineForEachFlag) {
    const std::string help = text_of({"--help"});
    EXPECT_EQ(text_of({"-h"}), kShortHelp);
    EXPECT_EQ(text_of({"--nnodes", "2", "-h", "x"}), kShortHelp);
    for (const plan::FlagInfo& entry : plan::flag_table()) {
        const std::string start = plan::spelling(entry.flag) + (entry.takes_value() ? " " : "  ");
        const std::size_t at =
            help.find("  " + start) != std::string::npos ? help.find("  " + start) : help.find(", " + start);
        if (entry.group == plan::FlagGroup::kHidden) {
            EXPECT_EQ(help.find(plan::spelling(entry.flag) + " "), std::string::npos) << entry.name;
            continue;
        }
        ASSERT_NE(at, std::string::npos) << entry.name;
        const std::string line = help.substr(at, help.find('\n', at) - at);
        EXPECT_THAT(line, HasSubstr(std::string(entry.meaning))) << entry.name;
    }
}

TEST(Texts, HelpShowsTheWaysToStart) {
    const std::string help = text_of({"--help"});
    EXPECT_THAT(help, HasSubstr("ddlaunch --standalone --nproc-per-node 4 train.py"));
    EXPECT_THAT(help, HasSubstr("--rdzv-endpoint h0:29400"));
    EXPECT_THAT(help, HasSubstr("ddlaunch store --port N"));
    EXPECT_THAT(help, HasSubstr("  -r, --redirects SPEC"));
    EXPECT_THAT(help, Not(HasSubstr("\t")));
    EXPECT_EQ(help.back(), '\n');
}

TEST(Texts, HelpLinesFitAWindow) {
    const std::string help = text_of({"--help"});
    for (std::size_t start = 0; start < help.size(); start = help.find('\n', start) + 1) {
        EXPECT_LE(help.find('\n', start) - start, 118U) << help.substr(start, 120);
    }
}

TEST(Texts, HelpKnowsMistypedSubcommandsAndOtherLaunchers) {
    EXPECT_EQ(error_of({"help", "stauts"}), "help: unknown topic \"stauts\"; did you mean status?");
    EXPECT_EQ(text_of({"help", "deepspeed"}), text_of({"deepspeed", "--help"}));
    EXPECT_THAT(text_of({"help", "accelerate", "launch"}), HasSubstr("--num_processes"));
}

TEST(Texts, HelpOfSubcommandsFitsAWindow) {
    for (const plan::SubcommandInfo& command : plan::kSubcommands) {
        const std::string help = text_of({"help", std::string(command.name)});
        for (const std::string_view line : split(help, '\n')) {
            EXPECT_LE(line.size(), 118U) << line;
        }
    }
}

std::string without_spaces(std::string text) {
    std::erase_if(text, [](char c) { return c == ' ' || c == '\n'; });
    return text;
}

TEST(Texts, EveryHelpFitsTheTerminal) {
    std::vector<Words> lines = {{"-h"},
                                {"--help"},
                                {"help", "deepspeed"},
                                {"help", "accelerate"},
                                {"help", "slurm"},
                                {"horovodrun", "-h"},
                                {"ft_launcher", "--help"}};
    for (const plan::SubcommandInfo& command : plan::kSubcommands) {
        lines.push_back({"help", std::string(command.name)});
        lines.push_back({std::string(command.name), "--help"});
    }
    for (const plan::FlagInfo& entry : plan::flag_table()) {
        lines.push_back({"help", plan::spelling(entry.flag)});
    }
    for (const Words& line : lines) {
        const PrintText help = std::get<PrintText>(command_of(line).value_or(PrintText{}));
        EXPECT_TRUE(help.is_help) << join(line, " ");
        EXPECT_EQ(fit_help(help.text, 0, "60"), help.text);
        EXPECT_EQ(fit_help(help.text, 1000, ""), help.text);
        EXPECT_EQ(fit_help(help.text, 1000, "60"), fit_help(help.text, 60, "x"));
        for (const std::size_t columns : {70U, 80U, 100U}) {
            const std::string fitted = fit_help(help.text, columns, "");
            EXPECT_EQ(without_spaces(fitted), without_spaces(help.text));
            for (const std::string_view row : split(fitted, '\n')) {
                EXPECT_LE(row.size(), columns) << row;
            }
        }
        EXPECT_EQ(without_spaces(fit_help(help.text, 1, "")), without_spaces(help.text));
    }
    EXPECT_FALSE(std::get<PrintText>(*command_of({"help", "--markdown"})).is_help);
}

TEST(Subcommands, NameTheFirstWrongWord) {
    const std::vector<std::pair<Words, std::string>> rows = {
        {{"status", "--stack"}, "status: --stack: no such flag; did you mean --stacks?"},
        {{"status", "--jsno", "a", "b"}, "status: --jsno: no such flag; did you mean --json?"},
        {{"stop", "--zzz=1"}, "stop: --zzz: no such flag; see ddlaunch stop --help"},
        {{"stop", "a", "b", "--zzz"}, "stop: unexpected argument \"b\"; see ddlaunch stop --help"},
        {{"stop", ""}, "stop: ENDPOINT is empty; check for an empty shell variable"},
        {{"stop", "--rdzv-id", "a", "--rdzv-id", "b"}, "stop: --rdzv-id is given twice; remove one of them"},
        {{"resize", "two"}, "resize: N: expected a number, but got \"two\"; see ddlaunch resize --help"},
        {{"drain"}, "drain: NODE is required; see ddlaunch drain --help"},
        {{"snapshots"}, "snapshots: VERB is required; try list, verify, export or discard"},
        {{"snapshots", "ls", "--jsno"}, "snapshots: unknown verb \"ls\"; did you mean list?"},
        {{"snapshots", "rm", "x"}, "snapshots: unknown verb \"rm\"; try list, verify, export or discard"},
        {{"snapshots", "--jsno", "ls"}, "snapshots: --jsno: no such flag; did you mean --json?"},
        {{"store", "--prot", "1"}, "store: --prot: no such flag; did you mean --port?"},
        {{"store", "--port", "--everywhere"}, error_of({"store", "--port"})},
        {{"test", "--trainig"}, "--trainig: no such flag; did you mean --training?"},
        {{"ray", "--resource", "x", "a.py"}, "ray: --resource: no such flag; did you mean --resources?"},
        {{"help", "--mna"}, "help: --mna: no such flag; did you mean --man?"},
        {{"help", "deepsped"}, "help: unknown topic \"deepsped\"; did you mean deepspeed?"},
        {{"help", "foo"}, "help: unknown topic \"foo\"; ddlaunch --help lists all subcommands and flags"}};
    for (const auto& [words, error] : rows) {
        ASSERT_FALSE(command_of(words)) << error;
        EXPECT_EQ(error_of(words), error);
        EXPECT_GT(command_of(words).error().remedy_bytes, 0U) << error;
    }
}

TEST(Texts, TheReferenceIsUpToDate) {
    const std::string reference = source_path("docs/reference/cli.md");
    EXPECT_EQ(read_small_file(reference).value_or("missing"), text_of({"help", "--markdown"}))
        << "run: build/ddlaunch help --markdown > docs/reference/cli.md";
}

TEST(Texts, CompletionNeedsAKnownShell) {
    EXPECT_THAT(text_of({"--print_completion=zsh"}), StartsWith("#compdef ddlaunch\n"));
    EXPECT_EQ(error_of({"--print-completion", "ksh"}),
              "--print-completion: \"ksh\" is not one of bash, zsh, fish, tcsh");
}

TEST(StatusCommand, SampleTakesItsDurationOnlyAfterAnEqualsSign) {
    const auto request_of = [](const Words& words) {
        return std::get<plan::AskJob>(command_of(words).value_or(PrintText{}));
    };
    EXPECT_EQ(request_of({"status"}).sample, std::nullopt);
    EXPECT_EQ(request_of({"status", "--sample", "h0:1"}).sample, std::chrono::seconds(5));
    EXPECT_EQ(request_of({"status", "--sample", "h0:1"}).job, "h0:1");
    EXPECT_EQ(request_of({"status", "--sample=1500ms"}).sample, std::chrono::milliseconds(1500));
    EXPECT_THAT(error_of({"status", "--sample=31"}), StartsWith("status: --sample: \"31\""));
}

TEST(Texts, HelpOfTheProgramIsItsOwn) {
    EXPECT_THAT(launch_of({"train.py", "--help"}).requested.program, ElementsAre("train.py", "--help"));
    EXPECT_THAT(launch_of({"train.py", "--version"}).requested.program, ElementsAre("train.py", "--version"));
}

TEST(Texts, AreNotDisturbedByBadVariables) {
    EXPECT_THAT(text_of({"--help"}, {"PET_STANDALONE=maybe"}), HasSubstr("--nnodes"));
}

TEST(Texts, Compatibility) {
    EXPECT_EQ(text_of({"--print-compatibility"}), plan::compatibility_document());
}

TEST(StoreCommand, NeedsAPort) {
    const plan::ServeStore store = store_of({"store", "--port", "29500"});
    EXPECT_EQ(store.port, 29500);
    EXPECT_FALSE(store.everywhere);
    EXPECT_EQ(store.compat, "auto");
    EXPECT_THAT(store.allow, IsEmpty());
    EXPECT_EQ(store_of({"store", "--port=0"}).port, 0);
    EXPECT_THAT(error_of({"store"}), StartsWith("store: --port is required"));
}

TEST(StoreCommand, TakesTheRest) {
    const plan::ServeStore store =
        store_of({"store", "--everywhere", "--port", "1", "--allow", "10.0.0.0/8,fd00::/8", "--compat", "1.13"});
    EXPECT_TRUE(store.everywhere);
    EXPECT_EQ(store.compat, "1.13");
    EXPECT_THAT(store.allow, ElementsAre("10.0.0.0/8", "fd00::/8"));
    EXPECT_THAT(store_of({"store", "--port", "1", "--allow", "any"}).allow, ElementsAre("any"));
}

TEST(StoreCommand, SaysWhatIsWrongOnOneLine) {
    for (const Words& words : {Words{"store", "--port", "x"}, Words{"store", "--port", "70000"},
                               Words{"store", "--port", "1", "--compat", "2"}, Words{"store", "--port", "1", "extra"},
                               Words{"store", "--port", "1", "--nope"}}) {
        const std::string error = error_of(words);
        EXPECT_THAT(error, StartsWith("store: ")) << words.back();
        EXPECT_THAT(error, HasSubstr("; see ddlaunch store --help")) << words.back();
        EXPECT_EQ(std::count(error.begin(), error.end(), '\n'), 0) << error;
    }
    EXPECT_EQ(error_of({"store", "--port", "1", "--allow", "h0"}),
              "store: --allow: " + messages::of(plan::parse_networks("h0")));
}

TEST(StoreCommand, HasItsOwnHelp) {
    EXPECT_THAT(text_of({"store", "--help"}), HasSubstr("--everywhere"));
    EXPECT_THAT(text_of({"store", "-h"}), HasSubstr("ddlaunch store"));
}

TEST(StoreCommand, IsOnlyMeantByTheFirstWord) {
    EXPECT_THAT(launch_of({"--standalone", "store"}).requested.program, ElementsAre("store"));
    EXPECT_THAT(launch_of({"./store", "--port", "1"}).requested.program, ElementsAre("./store", "--port", "1"));
}

}  // namespace
}  // namespace ddl::cli::testing
