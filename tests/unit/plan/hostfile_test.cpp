// DeepSpeed's hostfile and filters, row by row.
#include "plan/hosts/hostfile.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/text.hpp"

namespace ddl::plan {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::StartsWith;

std::string shown(const std::vector<HostSlots>& hosts) {
    std::vector<std::string> texts;
    for (const HostSlots& host : hosts) {
        std::vector<std::string> slots;
        for (const int slot : host.slots) {
            slots.push_back(std::to_string(slot));
        }
        texts.push_back(host.host + ":" + join(slots, ","));
    }
    return join(texts, " ");
}

struct HostfileRow {
    std::string text;
    std::string outcome;  // the hosts, or a part of the error
};

TEST(Hostfile, TakesAndRefusesWhatDeepspeedDoes) {
    const std::vector<HostfileRow> rows = {
        {"h slots=2", "h:0,1"},
        {"h\tslots=1\n", "h:0"},
        {"  h   slots=2  \r\n", "h:0,1"},
        {"# pool\n\n  # indented\nb slots=1\na slots=2\n", "b:0 a:0,1"},
        {"h slots=2 max-slots=4", "h:0,1"},
        {"h slots=2 # note", "h:0,1"},
        {"h slots=2x", "h:0,1"},
        {"h slots=2.5", "h:0,1"},
        {"h slots=0", "h:"},
        {"h slots=002", "h:0,1"},
        {"a slots=1\n\nh", "f:3: \"h\" has no slot count; expected h slots=N"},
        {"h slots=", "f:1: \"h slots=\" is not a host"},
        {"h slots=-1", "f:1: \"h slots=-1\" is not a host"},
        {"this is bad slots=1", "f:1: \"this is bad slots=1\" is not a host"},
        {"slots=4", "f:1: \"slots=4\" is not a host"},
        {"h slots=4097", "f:1: slots=4097 is too many; expected at most 4096"},
        {"h slots=99999999999999999999", "f:1: slots=99999999999999999999 is too many"},
        {"a slots=1\na slots=2", "f:2: \"a\" is named twice"},
        {"", "f: names no host"},
        {"# nothing\n\n", "f: names no host"},
    };
    for (const HostfileRow& row : rows) {
        const Result<Hostfile> file = parse_hostfile(row.text, "f");
        if (file) {
            EXPECT_EQ(shown(file->hosts), row.outcome) << row.text;
        } else {
            EXPECT_THAT(file.error().message, HasSubstr(row.outcome)) << row.text;
        }
    }
}

// Editors, spreadsheets, web pages and other tools: what is clear is taken, the rest is named.
TEST(Hostfile, AsPeopleSaveIt) {
    const std::vector<HostfileRow> rows = {
        {"a slots=1\rb slots=2\r", "a:0 b:0,1"},
        {"a slots=1\r\n\r\nb slots=2\n\n \n", "a:0 b:0,1"},
        {"h Slots = 2", "h:0,1"},
        {"h\tSLOTS\t=\t2\t# all", "h:0,1"},
        {"\u00A0h\u00A0slots\u2009=\u30002\u00A0", "h:0,1"},
        {"h\u200B slots=2\uFEFF", "h:0,1"},
        {"h slots=2.0", "h:0,1"},
        {"h slots=2 max_slots=4", "h:0,1"},
        {"h max-slots=4 slots=2", "h:0,1"},
        {"h max_slots=4", "f:1: \"h max_slots=4\" gives only a maximum number of workers"},
        {"h:4", "f:1: \"h:4\" is in MPICH's format; expected h slots=4"},
        {"me@h:4 # all", "f:1: \"me@h:4 # all\" is in MPICH's format; expected me@h slots=4"},
        {"fd00::1", "expected fd00::1 slots=N"},
        {"h[0-3]", "f:1: \"h[0-3]\" is a list; put each host on its own line"},
        {"h0,h1", "scontrol show hostnames"},
        {"h*4", "is a list"},
        {"h slots=two", "f:1: \"h slots=two\" is not a host; expected HOST slots=N"},
        {"h slots=\"2\"", "is not a host"},
        {"h slots=\uFF12", "; character 9 is U+FF12"},
        {"h,slots=2", "is a list"},
        {"h\u20130 slots=2",
         "is not a valid host; expected HOST or USER@HOST, by name or address, without a port; character 2 is U+2013"},
        {"h\xFC slots=2", "; character 2 is the byte FC"},
        {"```\nh slots=2\n```", "f:1: \"```\" is not a host"},
    };
    for (const HostfileRow& row : rows) {
        const Result<Hostfile> file = parse_hostfile(row.text, "f");
        EXPECT_THAT(file ? shown(file->hosts) : file.error().message, HasSubstr(row.outcome)) << row.text;
        EXPECT_EQ(file.has_value(), !row.outcome.empty() && row.outcome.find(":0") != std::string::npos) << row.text;
    }
}

TEST(Hostfile, NamesAreWhatSshCanBeToldToReach) {
    for (const char* host :
         {"h0", "10.0.0.1", "fd00::1", "fe80::1%eth0", "me@fd00::1", "me@gpu_1.cluster", "a-b", "r.s@h0."}) {
        const Result<Hostfile> file = parse_hostfile(std::string(host) + " slots=1", "f");
        EXPECT_TRUE(file && file->hosts[0].host == host) << host;
    }
    for (const char* host :
         {"me@", "@x", "localhost:0", "h0:22", "-oProxyCommand=x", "me@-x", "-x@h0", "a@b@c", "[fd00::1]", "h0,h1",
          "h[0-3]", "a\x01b", "h\xC3\xB6", ".", "h;id", "$(id)", "fe80::1%e;id", "ssh://h0"}) {
        const Result<Hostfile> file = parse_hostfile("# hosts\n" + std::string(host) + " slots=1", "f");
        EXPECT_THAT(file ? "no error" : file.error().message,
                    HasSubstr("is not a valid host; expected HOST or USER@HOST"))
            << host;
        EXPECT_THAT(file ? "no error" : file.error().message, StartsWith("f:2: ")) << host;
    }
}

TEST(Hostfile, WarnsOfTextThatIsNoComment) {
    EXPECT_THAT(parse_hostfile("a slots=2 gpus=4\nb slots=8x\nc slots=1 # d\ne slots=1#", "f")->warnings,
                ElementsAre(HasSubstr("f:1: \"gpus=4\""), HasSubstr("f:2: \"x\"")));
    EXPECT_THAT(parse_hostfile("a slots=2 max_slots=4\nb slots=2.0", "f")->warnings, IsEmpty());
    EXPECT_THAT(parse_hostfile("a slots=2\t ", "f")->warnings, IsEmpty());
}

std::vector<HostSlots> pool() {
    return {{"worker-0", {0, 1, 2, 3}}, {"worker-1", {0, 1, 2, 3}}};
}

std::string outcome(const Result<std::vector<HostSlots>>& left) {
    return left ? shown(*left) : left.error().message;
}

TEST(HostFilter, Include) {
    const std::vector<HostfileRow> rows = {
        {"worker-0@worker-1:0,2", "worker-0:0,1,2,3 worker-1:0,2"},
        {"worker-1@worker-0:1", "worker-0:1 worker-1:0,1,2,3"},
        {"worker-1:3,1", "worker-1:1,3"},
        {"worker-1:1,1@worker-1:0", "worker-1:0,1"},
        {"worker-1:0@worker-1", "worker-1:0,1,2,3"},
        {"worker-1:9", "worker-1 has no slot 9; it has 4 of them"},
        {"zzz", "\"zzz\" is not in the hostfile; expected"},
        {"worker-2", "did you mean worker-0?"},
        {"worker-0:0-2", "\"0-2\" is not a slot of worker-0"},
        {"worker-0: 1", "\" 1\" is not a slot of worker-0"},
        {"worker-0:", "\"\" is not a slot of worker-0"},
        {"worker-0:1,", "\"\" is not a slot of worker-0"},
        {"worker-0:99999999999999999999", "is not a slot of worker-0"},
        {"worker-0@", "\"\" is not in"},
        {"", "\"\" is not in"},
    };
    for (const HostfileRow& row : rows) {
        EXPECT_THAT(outcome(include_hosts(pool(), row.text)), HasSubstr(row.outcome)) << row.text;
    }
}

TEST(HostFilter, AHostWithAUserIsNamedWithoutIt) {
    const std::vector<HostSlots> users = {{"root@h1", {0, 1}}, {"me@h2", {0}}, {"h3", {0}},
                                          {"a@h3", {0}},       {"a@h4", {0}},  {"b@h4", {0}}};
    const std::vector<HostfileRow> rows = {
        {"h1:1@h2", "root@h1:1 me@h2:0"},
        {"h3", "h3:0"},
        {"root@h1", "\"root\" is a user name in the hostfile, but in a filter @ separates hosts; try h1 alone"},
        {"h4", "\"h4\" matches both a@h4 and b@h4 in the hostfile"},
        {"h11", "did you mean h1?"},
    };
    for (const HostfileRow& row : rows) {
        EXPECT_THAT(outcome(include_hosts(users, row.text)), HasSubstr(row.outcome)) << row.text;
    }
    EXPECT_THAT(outcome(exclude_hosts({{"root@h1", {0}}, {"h2", {0}}}, "h1")), "h2:0");
}

TEST(HostFilter, Exclude) {
    const std::vector<HostfileRow> rows = {
        {"worker-1:0", "worker-0:0,1,2,3 worker-1:1,2,3"},
        {"worker-1", "worker-0:0,1,2,3"},
        {"worker-0:0,1@worker-1:3", "worker-0:2,3 worker-1:0,1,2"},
        {"worker-1:0,1,2,3", "worker-0:0,1,2,3"},
        {"worker-0@worker-1", ""},
        {"worker-1:9", "worker-1 has no slot 9"},
        {"zzz", "\"zzz\" is not in"},
    };
    for (const HostfileRow& row : rows) {
        const std::string seen = outcome(exclude_hosts(pool(), row.text));
        EXPECT_TRUE(row.outcome.empty() ? seen.empty() : seen.find(row.outcome) == 0) << row.text << ": " << seen;
    }
}

}  // namespace
}  // namespace ddl::plan
