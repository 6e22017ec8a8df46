// The config file, row by row: what a line means, what it is refused for, and what goes before it.
#include "plan/config/config_file.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/text.hpp"
#include "plan/dry_run.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/hosts/remote_plan.hpp"
#include "plan_fixture.hpp"
#include "support/messages.hpp"

namespace ddl::plan {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::IsSupersetOf;
using testing::request;

std::string shown(std::string_view text) {
    const Result<std::vector<ConfigLine>> lines = parse_config(text, "f");
    if (!lines) {
        return lines.error().message;
    }
    std::vector<std::string> texts;
    for (const ConfigLine& line : *lines) {
        texts.push_back(std::to_string(line.line) + " " + std::string(info(line.flag).name) + "=" + line.value);
    }
    return join(texts, "; ");
}

TEST(ConfigFile, TakesLines) {
    struct Row {
        std::string text;
        std::string settings;
    };
    const std::vector<Row> rows = {
        {"", ""},
        {"nnodes: 2", "1 nnodes=2"},
        {"\n# nnodes: 3\n  nnodes :2  \r\n", "3 nnodes=2"},
        {"max_restarts: 3/1h", "1 max-restarts=3/1h"},
        {"nnodes: 2 # two", "1 nnodes=2"},
        {"log-dir: a#b", "1 log-dir=a#b"},
        {"log-dir: \"a # b\" # c", "1 log-dir=a # b"},
        {"log-dir: 'a \"b'", "1 log-dir=a \"b"},
        {"rdzv-endpoint: h0:29400,[fd00::1]", "1 rdzv-endpoint=h0:29400,[fd00::1]"},
        {"quiet: yes\nstrict: off", "1 quiet=1; 2 strict=0"},
        {"env: A=1\nenv: B=x y # c", "1 env=A=1; 2 env=B=x y"},
        {"env: A=\"1 # 2\"\nenv: B=", "1 env=A=1 # 2; 2 env=B="},
        {"env: A=b=\"c\"", "1 env=A=b=\"c\""},
        {"---\nNNodes: 2\nMAX_RESTARTS: 1\n...", "2 nnodes=2; 3 max-restarts=1"},
        {"\u00A0nnodes\u00A0:\u00A02\u00A0", "1 nnodes=2"},
        {"\tnnodes:\t2\t# two", "1 nnodes=2"},
        {"role: my\u00A0role", "1 role=my\u00A0role"},
    };
    for (const Row& row : rows) {
        EXPECT_EQ(shown(row.text), row.settings) << row.text;
    }
}

TEST(ConfigFile, NamesFileLineAndWhatToTry) {
    const std::vector<std::pair<std::string, std::string>> rows = {
        {"\nnnode: 2", "f:2: nnode: no such flag; did you mean nnodes?"},
        {"--nnodes: 2", "f:1: --nnodes: no such flag; did you mean nnodes?"},
        {"zebra: 2", "f:1: zebra: no such flag; use a flag's name from ddlaunch --help, without the leading --"},
        {"nnodes = 2", "f:1: \"nnodes = 2\" is not a setting; expected FLAG: VALUE, a comment or a blank line"},
        {"nnodes", "f:1: \"nnodes\" is not a setting"},
        {": 2", "f:1: \": 2\" is not a setting"},
        {"nnodes:", "f:1: nnodes: needs a value (N|MIN:MAX)"},
        {"nnodes: # 2", "f:1: nnodes: needs a value"},
        {"quiet:", "f:1: quiet: needs yes or no"},
        {"quiet: maybe", "f:1: quiet: " + messages::of(parse_boolean("maybe"))},
        {"log-dir: \"a", "f:1: log-dir: \"\"a\" has no closing quote"},
        {"log-dir: 'a' b", "f:1: log-dir: \"b\" is not allowed after the closing quote"},
        {"nnodes: 2\nquiet: yes\nnnodes: 3", "f:3: nnodes: line 1 already sets this flag"},
        {"config: x", "f:1: config: belongs on the command line, not in a file"},
        {"dry-run: yes", "f:1: dry-run: belongs on the command line"},
        {"env: 1A=2", "f:1: env: \"1A=2\" is not NAME=VALUE"},
        {"env: A", "f:1: env: \"A\" is not NAME=VALUE"},
        {"nnodes\uFF1A2", "f:1: \"nnodes\uFF1A2\" has a full-width character (U+FF1A) in it"},
        {"nnodes: \u201C2\u201D", "f:1: nnodes: \"\u201C2\u201D\" has a curly quote (U+201C) in it"},
        {"max\u2013restarts: 2", "f:1: \"max\u2013restarts\" has an en dash (U+2013) in it"},
        {std::string("log-dir: a\0b", 12), "f:1: there is a zero byte in this line"},
    };
    for (const auto& [text, message] : rows) {
        EXPECT_THAT(shown(text), HasSubstr(message)) << text;
    }
}

TEST(ConfigFile, TypedBeforeEnvironmentBeforeFile) {
    Requested requested = request({{Flag::kNnodes, "2"}});
    requested.set(Flag::kMaxRestarts, {"1", "PET_MAX_RESTARTS", false});
    requested.inherited = {{"A", "typed", "--env"}};
    const std::string text = "nnodes: 3\nmax-restarts: 3\nlog-dir: x\nenv: A=file\nenv: B=file\nenv: C=file\n";
    ASSERT_TRUE(add_config(requested, text, "f", {"A=shell", "B=shell"}));
    EXPECT_EQ(requested[Flag::kNnodes]->text, "2");
    EXPECT_EQ(requested[Flag::kMaxRestarts]->text, "1");
    EXPECT_EQ(*requested[Flag::kLogDir], (Setting{"x", "f:3: log-dir", false, true}));
    EXPECT_EQ(requested.inherited, (std::vector<Variable>{
                                       {"A", "typed", "--env"},
                                       {"B", "shell", "environment, which overrides f:5: env"},
                                       {"C", "file", "f:6: env"},
                                   }));
}

TEST(ConfigFile, DryRunNamesTheLineOfEachValue) {
    Requested requested = request({{Flag::kRdzvId, "j"}});
    ASSERT_TRUE(
        add_config(requested, "nproc-per-node: 2\nmax-restarts: 3\nrdzv-conf: password=x\nenv: A=b\n", "f", {}));
    const HostFacts host = testing::machine();
    const Result<LaunchPlan> plan = make_plan(requested, host);
    ASSERT_TRUE(plan) << plan.error().message;
    const std::string text = describe(*plan, host);
    EXPECT_THAT(text, HasSubstr("2 on this node, role default (from f:1: nproc-per-node)\n"));
    EXPECT_THAT(text, HasSubstr("  --max-restarts           3 (from f:2: max-restarts)\n"));
    EXPECT_THAT(text, HasSubstr("  --rdzv-conf              *** (from f:3: rdzv-conf)\n"));
    EXPECT_THAT(text, HasSubstr("  A=b  (f:4: env)\n"));
}

TEST(ConfigFile, BadValuesAreBlamedOnTheirLine) {
    Requested requested = request({});
    ASSERT_TRUE(add_config(requested, "nnodes: 3:2\n", "f", {}));
    EXPECT_THAT(testing::error_of(requested), HasSubstr("f:1: nnodes: " + messages::of(parse_node_range("3:2"))));
}

Result<RemotePlan> on_hosts(const std::string& text) {
    Requested requested = request({{Flag::kConfig, "f"}});
    const Result<void> added = add_config(requested, text, "f", {"B=here"});
    EXPECT_TRUE(added);
    const RemoteFacts facts{
        "/here", "/opt/ddlaunch",
        [](const std::string& /*path*/) { return Result<std::string>("h0 slots=2\nh1 slots=2\nh2 slots=2\n"); },
        [](const std::string& /*program*/) { return true; },
        [](const std::string& /*path*/) {
            return Result<std::string>("drawn");
        }};
    EXPECT_TRUE(names_hosts(requested));
    return make_remote_plan(requested, testing::machine(), facts);
}

TEST(ConfigFile, OtherHostsAreToldWhatItSays) {
    const Result<RemotePlan> plan = on_hosts("hostfile: hosts\nnnodes: 2:3\nmax-restarts: 4\nenv: A=1\nenv: B=2\n");
    ASSERT_TRUE(plan) << plan.error().message;
    const RemoteHost& host = plan->hosts.at(1);
    for (const char* flag : {"--config=", "--nnodes=2:3", "--max-restarts=4"}) {
        EXPECT_THAT(host.arguments, Contains(flag));
    }
    EXPECT_THAT(plan->environment, IsSupersetOf({"A=1", "B=here"}));
    EXPECT_THAT(on_hosts("hostfile: hosts\nnproc-per-node: 3\n").error().message,
                HasSubstr("f:2: nproc-per-node: contradicts --hostfile"));
}

TEST(ConfigFile, WrittenLinesReadBack) {
    const std::vector<ConfigLine> lines = {
        {Flag::kNnodes, "2:4", 0},
        {Flag::kQuiet, "1", 0},
        {Flag::kStrict, "0", 0},
        {Flag::kLogDir, "a # b", 0},
        {Flag::kRole, "'x", 0},
        {Flag::kRdzvId, " \"y", 0},
        {Flag::kEnv, "A=", 0},
        {Flag::kEnv, "B= c", 0},
        {Flag::kEnv, "C={\"a\": 'b'}", 0},
        {Flag::kLogLinePrefixTemplate, "[${rank}]:", 0},
    };
    const Result<std::string> text = config_text(lines);
    ASSERT_TRUE(text) << text.error().message;
    Result<std::vector<ConfigLine>> read = parse_config(*text, "f");
    ASSERT_TRUE(read) << read.error().message;
    for (ConfigLine& line : *read) {
        line.line = 0;
    }
    EXPECT_EQ(*read, lines);
    EXPECT_THAT(
        *text,
        HasSubstr("\n# Set an environment variable for the workers; may be repeated\nenv: A=\"\"\nenv: B=\" c\"\n"));
}

TEST(ConfigFile, RefusesToWriteWhatNoLineHolds) {
    EXPECT_THAT(config_text({{Flag::kEnv, "A=1\n2", 0}}).error().message,
                HasSubstr("env: \"1\\n2\" does not fit on a line"));
    EXPECT_THAT(config_text({{Flag::kRole, " '\"", 0}}).error().message, HasSubstr("role: "));
}

}  // namespace
}  // namespace ddl::plan
