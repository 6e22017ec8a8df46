#include "wire/starter_job.hpp"

#include <gtest/gtest.h>

#include <utility>

namespace ddl::wire {
namespace {

std::pair<std::string, std::string> header_and_fields(const StarterJob& job) {
    const std::string text = encode_starter_job(job);
    const std::size_t end = text.find('\n');
    return {text.substr(0, end), text.substr(end + 1)};
}

TEST(StarterJob, ComesBackAsItWas) {
    const StarterJob job{"/a folder/with 'quotes'",
                         {"--nnodes=2", "--", "train.py", "", "two words", "line\nline"},
                         {"A=", "B=x=y", "C=\"quoted\" $HOME\n second line"}};
    const auto [header, fields] = header_and_fields(job);
    ASSERT_LT(header.size(), kMaxStarterHeader);
    EXPECT_EQ(starter_job_size(header).value(), fields.size());
    EXPECT_EQ(decode_starter_job(fields).value(), job);
}

TEST(StarterJob, NothingOfItCanBeMissing) {
    const auto [header, fields] = header_and_fields({"/d", {"x"}, {"A=1"}});
    for (std::size_t size = 0; size < fields.size(); ++size) {
        const Result<StarterJob> job = decode_starter_job(fields.substr(0, size));
        EXPECT_TRUE(!job || job->environment.empty()) << size;
    }
}

struct BadHeader {
    const char* line;
    const char* said;
};

TEST(StarterJob, HeadersOfOthersAreRefused) {
    for (const BadHeader& bad : {BadHeader{"", "no job description"},
                                 {"hello there you", "no job description"},
                                 {"ddlaunch-job 1", "no job description"},
                                 {"ddlaunch-job 2 10", "uses protocol version 2"},
                                 {"ddlaunch-job 1 ten", "has no size"},
                                 {"ddlaunch-job 1 -1", "has no size"},
                                 {"ddlaunch-job 1 99999999999", "has no size"}}) {
        const Result<std::size_t> size = starter_job_size(bad.line);
        ASSERT_FALSE(size) << bad.line;
        EXPECT_NE(size.error().message.find(bad.said), std::string::npos) << size.error().message;
    }
}

TEST(StarterJob, DamagedFieldsAreRefused) {
    using namespace std::string_literals;
    for (const std::string& fields :
         {"d/a"s, "\0"s, "d/a\0\0"s, "z?\0d/a\0"s, "d/a\0eNAME\0"s, "d/a\0e=x\0"s, "aonly\0"s, ""s}) {
        EXPECT_FALSE(decode_starter_job(fields)) << fields;
    }
}

TEST(Farewell, IsFoundBehindOtherOutput) {
    const Farewell farewell{137, true, false, "first failure: \x1E\nexit code 137\n"};
    const std::string text = encode_farewell(farewell);
    const std::optional<FoundFarewell> alone = find_farewell(text);
    ASSERT_TRUE(alone);
    EXPECT_EQ(alone->at, 0U);
    EXPECT_EQ(alone->farewell, farewell);
    const std::string before =
        "epoch 1\n\x1E"
        "ddlaunch-agent over here\nprogress 99 %";
    const std::optional<FoundFarewell> behind = find_farewell(before + text);
    ASSERT_TRUE(behind);
    EXPECT_EQ(behind->at, before.size());
    EXPECT_EQ(behind->farewell, farewell);
}

// It comes in pieces: nothing is taken for one before its first line is there.
TEST(Farewell, NeedsItsWholeFirstLine) {
    const std::string text = encode_farewell({0, true, true, "report"});
    EXPECT_EQ(text.front(), kFarewellMark);
    const std::size_t line = text.find('\n') + 1;
    for (std::size_t size = 0; size <= text.size(); ++size) {
        EXPECT_EQ(find_farewell(text.substr(0, size)).has_value(), size >= line) << size;
    }
}

TEST(Farewell, TellsEveryCodeAndWhoKnowsIt) {
    for (int code = 0; code <= 255; ++code) {
        for (const bool settled : {false, true}) {
            const Farewell farewell{code, settled, !settled, ""};
            const std::optional<FoundFarewell> found = find_farewell(encode_farewell(farewell));
            ASSERT_TRUE(found) << code;
            EXPECT_EQ(found->farewell, farewell) << code;
        }
    }
}

// A job that itself starts jobs may quote their ends in its report.
TEST(Farewell, TheFirstIsTheAgentsOwn) {
    const std::string quoted = encode_farewell({0, true, true, "of another job"});
    const std::optional<FoundFarewell> found = find_farewell(encode_farewell({7, true, false, quoted}));
    ASSERT_TRUE(found);
    EXPECT_EQ(found->farewell.exit_code, 7);
    EXPECT_EQ(found->farewell.report, quoted);
}

TEST(Farewell, OtherTextsAreNone) {
    const std::string mark =
        "\x1E"
        "ddlaunch-agent over";
    for (const char* rest :
         {"\n", " 1 1\n", " x 1 1\n", " 256 1 1\n", " -1 1 1\n", " 1 2 1\n", " 1 1 1 1\n", "er 1 1 1\n"}) {
        EXPECT_FALSE(find_farewell(mark + rest)) << rest;
    }
    EXPECT_FALSE(find_farewell("ddlaunch-agent over 1 1 1\n"));
}

TEST(StarterJob, CanBeToldInParts) {
    const std::string first = encode_starter_fields({"/d", {"--a"}, {}});
    const std::string common = encode_starter_fields({"", {"--", "x"}, {"A=1"}});
    const std::string last = encode_starter_fields({"", {}, {"B=2"}});
    const StarterJob whole = {"/d", {"--a", "--", "x"}, {"A=1", "B=2"}};
    EXPECT_EQ(encode_starter_header(first.size() + common.size() + last.size()) + first + common + last,
              encode_starter_job(whole));
}

}  // namespace
}  // namespace ddl::wire
