#include "core/rounds/program_facts.hpp"

#include <gtest/gtest.h>

namespace ddl::core {
namespace {

constexpr std::int64_t kNoon = 1'798'027'200;  // 2026-12-23 12:00 UTC

wire::ProgramFacts program(const std::string& name, std::vector<std::uint32_t> words = {}) {
    wire::ProgramFacts facts;
    facts.name = name;
    facts.words = std::move(words);
    return facts;
}

NodeProgram copy(const std::string& node, std::int64_t bytes, const std::string& digest,
                 const std::string& name = "train.py") {
    return {node, {name, {}, digest, bytes, kNoon}};
}

TEST(ProgramFacts, SaysHowTwoCommandsDiffer) {
    struct Case {
        wire::ProgramFacts theirs;
        wire::ProgramFacts ours;
        const char* text;
    };
    const Case kCases[] = {
        {program("finetune.py"), program("pretrain.py"), "n1 runs finetune.py, but n0 runs pretrain.py"},
        {program("t.py", {1, 2, 3}), program("t.py", {1, 2, 4}),
         "the arguments of t.py on n1 differ from those on n0, first at argument 3"},
        {program("t.py", {1}), program("t.py", {1, 2}),
         "the arguments of t.py on n1 differ from those on n0, first at argument 2"},
        {program("t.py", {9}), program("t.py", {1}), "the arguments of t.py on n1 differ from those on n0"},
        {program("t.py", std::vector<std::uint32_t>(10, 1)), program("t.py", std::vector<std::uint32_t>(11, 1)),
         "the arguments of t.py on n1 differ from those on n0, first at argument 11"},
        {program("t.py", {1}), program("t.py", {1}),
         "the path of t.py, or Python's own options, on n1 differ from those on n0"},
        {program(""), program("t.py"), "the program or its arguments on n1 differ from those on n0"},
        {program("\x1b[2Jx"), program("y"), "n1 runs \\x1b[2Jx, but n0 runs y"},
    };
    for (const Case& one : kCases) {
        EXPECT_EQ(how_commands_differ({"n1", one.theirs}, {"n0", one.ours}), one.text);
    }
}

TEST(ProgramFacts, ComparesCopiesOfOneFile) {
    struct Case {
        std::vector<NodeProgram> nodes;
        const char* text;  // null: all are the same
    };
    const std::vector<Case> cases = {
        {{copy("n0", 48, "a"), copy("n1", 48, "a")}, nullptr},
        {{copy("n0", 48, "a"), copy("n1", 49, "b"), copy("n2", 48, "a")},
         "train.py is not the same on all nodes: n1 has 49 bytes, modified 2026-12-23 12:00 UTC, n[0,2] have 48 bytes, "
         "modified 2026-12-23 12:00 UTC"},
        {{copy("n0", 48, "a"), copy("n1", 48, "b")},  // an edit that keeps the size
         "train.py is not the same on all nodes: n0 has 48 bytes, modified 2026-12-23 12:00 UTC, n1 has 48 bytes, "
         "modified 2026-12-23 12:00 UTC"},
        {{copy("n0", 48, "a", "actor.py"), copy("n1", 49, "b", "learner.py")}, nullptr},  // each its own, as asked
        {{copy("n0", 48, "a"), copy("n1", 0, "")}, nullptr},                              // a module there, perhaps
        {{copy("n0", 5'000'000, ""), copy("n1", 5'000'000, "")}, nullptr},                // too large to be read
        {{copy("n0", 5'000'000, ""), copy("n1", 4'000'000, "")},
         "train.py is not the same on all nodes: n1 has 4000000 bytes, modified 2026-12-23 12:00 UTC, n0 has 5000000 "
         "bytes, modified 2026-12-23 12:00 UTC"},
    };
    for (const Case& one : cases) {
        const std::optional<std::string> text = differing_copies(one.nodes);
        EXPECT_EQ(text.value_or("the same"), one.text == nullptr ? "the same" : one.text);
    }
}

TEST(ProgramFacts, CountsWhatWouldBeTooLong) {
    std::vector<NodeProgram> nodes;
    for (int i = 0; i < 100; ++i) {
        nodes.push_back(copy("n" + std::to_string(i), 100 + i, std::to_string(i)));
    }
    const std::string text = differing_copies(nodes).value_or("");
    EXPECT_TRUE(text.ends_with(", and there are 96 more")) << text;
}

}  // namespace
}  // namespace ddl::core
