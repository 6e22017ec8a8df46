// Tests `ddlaunch help FLAG`, and the paragraphs that it shares with the man page.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cctype>
#include <set>

#include "base/text.hpp"
#include "cli/flag_details.hpp"
#include "cli/help.hpp"
#include "plan/flags/compatibility.hpp"
#include "plan/rendezvous/rdzv_conf.hpp"
#include "unit/cli/cli_fixture.hpp"

namespace ddl::cli::testing {
namespace {

using ::testing::AllOf;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::StartsWith;

std::string on_one_line(std::string text) {
    std::ranges::replace(text, '\n', ' ');
    return text;
}

// Keeps only the letters and digits of a text, after removing roff's escapes for fonts and characters.
std::string letters_and_digits(std::string_view text) {
    std::string kept;
    for (std::size_t i = 0; i < text.size(); ++i) {
        if (text.substr(i).starts_with("\\f") || text.substr(i).starts_with("\\(")) {
            i += text[i + 1] == 'f' ? 2U : 3U;
        } else if (std::isalnum(static_cast<unsigned char>(text[i])) != 0) {
            kept += text[i];
        }
    }
    return kept;
}

TEST(FlagParagraphs, BelongToRealFlagsAndNameOnlyRealFlags) {
    std::set<std::string_view> explained;
    for (const auto& [name, paragraph] : flag_details()) {
        SCOPED_TRACE(name);
        EXPECT_TRUE(plan::is_flag_in_full(name));
        EXPECT_TRUE(explained.insert(name).second);
        for (std::size_t at = paragraph.find("--"); at != std::string_view::npos; at = paragraph.find("--", at + 2)) {
            const std::string_view named = paragraph.substr(at + 2, paragraph.find_first_of("`= ", at) - at - 2);
            EXPECT_TRUE(plan::is_flag_in_full(named)) << named;
        }
    }
    EXPECT_GE(explained.size(), 22U);
}

TEST(FlagParagraphs, AreShortAndWellFormed) {
    for (const auto& [name, paragraph] : flag_details()) {
        SCOPED_TRACE(name);
        EXPECT_THAT(split(paragraph, ' ').size(), AllOf(::testing::Ge(50U), ::testing::Le(130U)));
        EXPECT_EQ(std::ranges::count(paragraph, '`') % 2, 0);
        EXPECT_TRUE(paragraph.ends_with('.'));
    }
}

TEST(FlagParagraphs, AreInTheHelpAndTheManPageButNotInTheMarkdown) {
    const std::string man = letters_and_digits(text_of({"help", "--man"}));
    const std::string markdown = letters_and_digits(text_of({"help", "--markdown"}));
    for (const auto& [name, paragraph] : flag_details()) {
        SCOPED_TRACE(name);
        EXPECT_TRUE(on_one_line(text_of({"help", std::string(name)})).contains(paragraph));
        EXPECT_TRUE(man.contains(letters_and_digits(paragraph)));
        EXPECT_FALSE(markdown.contains(letters_and_digits(paragraph)));
    }
}

TEST(ManPage, HasTheNamesThatTheMarkdownLeavesOut) {
    const std::string man = letters_and_digits(text_of({"help", "--man"}));
    Words texts;
    for (const plan::FlagInfo& entry : plan::flag_table()) {
        texts.push_back(plan::variable_name(entry.flag));
    }
    for (const auto& variables : {plan::variables_set(), plan::variables_read()}) {
        for (const plan::VariableNote& variable : variables) {
            texts.push_back(std::string(variable.name) + std::string(variable.meaning));
        }
    }
    for (const plan::RdzvConfKey& key : plan::rdzv_conf_keys()) {
        texts.push_back(std::string(key.name) + std::string(key.used ? key.meaning : ""));
    }
    for (const plan::SubcommandInfo& command : plan::kSubcommands) {
        for (const OptionInfo& option : subcommand_options(command.name)) {
            texts.push_back(command.takes_launch_flags ? option.name : option.usage() + option.meaning);
        }
    }
    for (const std::string& text : texts) {
        EXPECT_TRUE(man.contains(letters_and_digits(text))) << text;
    }
}

TEST(FlagHelp, TakesTheNameAsPeopleTypeIt) {
    const std::string help = flag_help(plan::flag_named("--hang-timeout"));
    EXPECT_THAT(help, StartsWith("--hang-timeout "));
    for (const std::string topic : {"hang-timeout", "--hang-timeout", "hang_timeout", "--hang_timeout",
                                    "--hang-timeout=auto", "hang", "--hang"}) {
        EXPECT_EQ(text_of({"help", topic}), help) << topic;
    }
    EXPECT_EQ(text_of({"help", "--hang-timeout", "auto"}), help);
    EXPECT_EQ(text_of({"help", "-r"}), flag_help(plan::Flag::kRedirects));
    EXPECT_EQ(text_of({"help", "-m"}), flag_help(plan::Flag::kModule));
}

TEST(FlagHelp, IsThereForEveryFlag) {
    for (const plan::FlagInfo& entry : plan::flag_table()) {
        EXPECT_THAT(text_of({"help", std::string(entry.name)}), EndsWith(flag_help(entry.flag)));
        if (entry.flag != plan::Flag::kHelp) {
            EXPECT_EQ(text_of({"help", plan::spelling(entry.flag)}), flag_help(entry.flag));
        }
    }
}

TEST(FlagHelp, WithoutAParagraphHasTheLineTheDefaultAndTheVariable) {
    EXPECT_EQ(text_of({"help", "node-multiple"}),
              "--node-multiple N\n"
              "  Use only a multiple of N nodes; the others wait as spares\n"
              "  Default: 1\n"
              "  Variable: DDL_NODE_MULTIPLE\n");
    EXPECT_EQ(text_of({"help", "version"}), "--version\n  Print the version\n");
}

TEST(FlagHelp, FollowsTheHelpOfASubcommandWithTheSameName) {
    for (const std::string name : {"snapshots", "config", "env"}) {
        EXPECT_THAT(text_of({"help", name}),
                    AllOf(StartsWith(subcommand_help(name)), EndsWith(flag_help(plan::flag_named("--" + name)))));
    }
    EXPECT_EQ(text_of({"help", "status"}), subcommand_help("status"));
}

TEST(FlagHelp, OfASubcommandsFlagIsTheHelpOfThatSubcommand) {
    EXPECT_EQ(text_of({"help", "--stacks"}), subcommand_help("status"));
}

TEST(FlagHelp, NamesTheNearestFlag) {
    EXPECT_THAT(error_of({"help", "hang-timout"}), AllOf(HasSubstr("\"hang-timout\""), EndsWith(" --hang-timeout?")));
    EXPECT_THAT(error_of({"help", "--hang_timout=1"}), EndsWith(" --hang-timeout?"));
    EXPECT_THAT(error_of({"help", "num_machines"}), EndsWith(" --nnodes?"));
    EXPECT_THAT(error_of({"help", "snapshot"}), EndsWith(" snapshots?"));
    EXPECT_THAT(error_of({"help", "lease_timeout"}), HasSubstr("--rdzv-conf"));
    EXPECT_THAT(error_of({"help", "rdzv"}), AllOf(HasSubstr("--rdzv-id"), HasSubstr("--rdzv-conf")));
    for (const std::string topic : {"-", "---", "=", "--=1", "-z", "--zzz"}) {
        EXPECT_THAT(error_of({"help", topic}), AllOf(StartsWith("help: "), HasSubstr("ddlaunch --help"))) << topic;
    }
}

TEST(FlagHelp, FillsTheRowsOfANarrowTerminal) {
    constexpr std::size_t kColumns = 50;
    EXPECT_EQ(fit_help("`auto` begins a sentence that is too long for one row of\nthis terminal.\n", kColumns, ""),
              "`auto` begins a sentence that is too long for one\nrow of this terminal.\n");
    EXPECT_THAT(fit_help(text_of({"help", "deepspeed"}), kColumns / 2, ""), HasSubstr("]\n\n"));
}

TEST(HelpTopics, IncludeSlurm) {
    for (const std::string topic : {"slurm", "Slurm", "srun", "sbatch"}) {
        EXPECT_EQ(text_of({"help", topic}), kSlurmHelp) << topic;
    }
    EXPECT_THAT(error_of({"help", "slrum"}), EndsWith(" slurm?"));
}

TEST(HelpTopics, AreAdvertised) {
    EXPECT_THAT(text_of({"--help"}), AllOf(HasSubstr("ddlaunch help FLAG"), HasSubstr("--print-compatibility")));
    EXPECT_THAT(text_of({"-h"}), AllOf(HasSubstr("ddlaunch help FLAG"), HasSubstr("srun ddlaunch"),
                                       HasSubstr("ddl_nccl_init"), HasSubstr("ddlaunch::bootstrap")));
    EXPECT_THAT(text_of({"help", "--markdown"}), Not(HasSubstr("DDLAUNCH_AGENT_SOCKET")));
}

}  // namespace
}  // namespace ddl::cli::testing
