// Host lists as Slurm writes them, and what must not be taken for one.
#include "base/node_list.hpp"

#include <gtest/gtest.h>
#include <algorithm>

#include "base/text.hpp"

namespace ddl {
namespace {

std::string expanded(std::string_view text, std::size_t most = 1'000) {
    const Result<std::vector<std::string>> names = expand_node_list(text, most);
    return names ? join(*names, " ") : "error: " + names.error().message;
}

struct Case {
    const char* text;
    const char* names;
};

TEST(NodeList, Expands) {
    const std::vector<Case> cases = {
        {"n1", "n1"},
        {"login,n1", "login n1"},
        {"n[1-3]", "n1 n2 n3"},
        {"n[001-003,7],login", "n001 n002 n003 n7 login"},
        {"n[8-11]", "n8 n9 n10 n11"},
        {"n[08-11]", "n08 n09 n10 n11"},
        {"n[098-101]", "n098 n099 n100 n101"},
        {"n[3,1,2]", "n3 n1 n2"},
        {"n[5]", "n5"},
        {"r[1-2]n[01-02]", "r1n01 r1n02 r2n01 r2n02"},
        {"r[1-2]-n[1-2]-ib", "r1-n1-ib r1-n2-ib r2-n1-ib r2-n2-ib"},
        {"n[1-2]-mgmt,gpu-a[07]", "n1-mgmt n2-mgmt gpu-a07"},
        {"[1-2]", "1 2"},
        {"10.0.0.[1-3]", "10.0.0.1 10.0.0.2 10.0.0.3"},
        {"n1,n1", "n1 n1"},
        {"n[0-0]", "n0"},
        {"n[00]", "n00"},
    };
    for (const Case& one : cases) {
        EXPECT_EQ(expanded(one.text), one.names) << one.text;
    }
}

TEST(NodeList, Refuses) {
    const std::vector<Case> cases = {
        {"", "error: a name in it is empty"},
        {",n1", "error: a name in it is empty"},
        {"n1,", "error: a name in it is empty"},
        {"n1,,n2", "error: a name in it is empty"},
        {"n[1-3", "error: its brackets don't match"},
        {"n1-3]", "error: its brackets don't match"},
        {"n[[1]]", "error: its brackets don't match"},
        {"n[1]]", "error: its brackets don't match"},
        {"n[]", "error: \"\" in brackets is neither a number nor a range"},
        {"n[1,]", "error: \"\" in brackets is neither a number nor a range"},
        {"n[-3]", "error: \"-3\" in brackets is neither a number nor a range"},
        {"n[1-]", "error: \"1-\" in brackets is neither a number nor a range"},
        {"n[1-2-3]", "error: \"1-2-3\" in brackets is neither a number nor a range"},
        {"n[a-c]", "error: \"a-c\" in brackets is neither a number nor a range"},
        {"n[+1]", "error: \"+1\" in brackets is neither a number nor a range"},
        {"n[3-1]", "error: the range 3-1 is the wrong way round"},
        {"n[1 2]", "error: it contains a space or a control character"},
        {"n1 n2", "error: it contains a space or a control character"},
        {"n1\n", "error: it contains a space or a control character"},
        {"n[1234567890123456789]", "error: \"1234567890123456789\" in brackets is neither a number nor a range"},
    };
    for (const Case& one : cases) {
        EXPECT_EQ(expanded(one.text), one.names) << one.text;
    }
}

TEST(NodeList, LimitHolds) {
    EXPECT_EQ(expanded("n[1-4]", 4), "n1 n2 n3 n4");
    for (const char* text : {"n[1-5]", "n[1-3,7-8]", "a[1-2]b[1-3]", "a[1-2]b[1-2]c[1-2]", "n[1-4],x",
                             "n[0-999999999999999999]", "a[1-3]b[1-3]c[1-3]d[1-3]"}) {
        EXPECT_EQ(expanded(text, 4), "error: more than 4 nodes") << text;
    }
    EXPECT_EQ(expand_node_list(std::string((1U << 20U) + 1, 'n'), 4).error().message, "longer than 1048576 characters");
}

TEST(NodeList, LargeCluster) {
    const Result<std::vector<std::string>> names = expand_node_list("r[01-40]n[001-400]", 65'535);
    ASSERT_TRUE(names);
    EXPECT_EQ(names->size(), 16'000U);
    EXPECT_EQ(names->front(), "r01n001");
    EXPECT_EQ(names->at(400), "r02n001");
    EXPECT_EQ(names->back(), "r40n400");
}

TEST(NodeList, IsWrittenAsSlurmDoes) {
    struct Text {
        const char* names;  // a list that is expanded first
        const char* text;
    };
    const std::vector<Text> cases = {
        {"h2", "h2"},
        {"h3,h4", "h[3-4]"},
        {"h[3-31],h40", "h[3-31,40]"},
        {"h40,h3,h5,h4", "h[3-5,40]"},
        {"gpu07,gpu09,gpu10", "gpu[07,09-10]"},
        {"n[8-11]", "n[8-11]"},
        {"n[008-011]", "n[008-011]"},
        {"n9,n10,n010", "n[9-10,010]"},
        {"login,h1,h2,storage", "login, h[1-2], storage"},
        {"r1n1,r1n2,r2n1", "r1n[1-2], r2n1"},
        {"h1.cluster7,h2.cluster7", "h[1-2].cluster7"},
        {"ip-10-0-0-12,ip-10-0-0-13", "ip-10-0-0-[12-13]"},
        {"10.0.0.1,10.0.0.2", "10.0.0.1, 10.0.0.2"},
        {"trainer,trainer", "trainer"},
    };
    for (const Text& one : cases) {
        EXPECT_EQ(node_list_text(expand_node_list(one.names, 1'000).value()), one.text) << one.names;
    }
}

TEST(NodeList, IsCutWithACount) {
    const auto text = [](const char* names, std::size_t most) {
        return node_list_text(expand_node_list(names, 1'000).value(), most);
    };
    EXPECT_EQ(text("h[1,3,5,7,9]", 3), "h[1,3,5] and 2 more");
    EXPECT_EQ(text("a,b,c,d", 2), "a, b and 2 more");
    EXPECT_EQ(text("a,h[1-900],b", 2), "a, h[1-900] and 1 more");
    EXPECT_EQ(node_list_text({}), "");
    EXPECT_EQ(node_list_text({"gpu", "gpu1", "gpu2"}), "gpu, gpu[1-2]");
    EXPECT_EQ(node_list_text({"gpu1", "gpu"}), "gpu1, gpu");
}

// What is written can be read again, whatever the names.
TEST(NodeList, ComesBack) {
    for (const char* names : {"n[1-12]", "n[001-012,7]", "a1b2,a1b3,a2b1", "x[0-9],y,z[98-102]"}) {
        std::vector<std::string> all = expand_node_list(names, 1'000).value();
        std::string text = node_list_text(all);
        text.erase(std::remove(text.begin(), text.end(), ' '), text.end());
        std::vector<std::string> again = expand_node_list(text, 1'000).value();
        std::sort(all.begin(), all.end());
        std::sort(again.begin(), again.end());
        EXPECT_EQ(again, all) << text;
    }
}

}  // namespace
}  // namespace ddl
