// How a launch makes the user's token, and where it must not.
#include "run/access/token_file.hpp"

#include <gmock/gmock.h>
#include <sys/stat.h>

#include <latch>
#include <thread>

#include "plan/rendezvous/token.hpp"
#include "unit/run/scratch.hpp"

namespace ddl::run {
namespace {

using ::testing::Each;
using ::testing::HasSubstr;

constexpr uid_t kNobody = 65534;

class AutomaticToken : public ::testing::Test {
protected:
    void TearDown() override {
        EXPECT_EQ(::setresuid(user_, user_, user_), 0);
        ::chmod((home / ".config").c_str(), S_IRWXU);
    }
    // Root may read every folder, so it goes on as another user, who owns the home.
    void give_up_root() const {
        if (user_ == 0) {
            ASSERT_EQ(::chown(home.path().c_str(), kNobody, kNobody), 0);
            ASSERT_EQ(::setresuid(kNobody, kNobody, 0), 0);
        }
    }
    void expect_token_in_memory() {
        const Result<std::string> token = make_automatic_token(path);
        ASSERT_TRUE(token) << token.error().message;
        EXPECT_EQ(token->size(), 64U);
        EXPECT_EQ(path, "");
        EXPECT_TRUE(home.empty());
    }

    testing::ScratchDirectory home;
    std::string path = home / ".config/ddlaunch/token";

private:
    uid_t user_ = ::geteuid();
};

TEST_F(AutomaticToken, IsMarkedAndOnlyItsOwnerCanReadIt) {
    const Result<std::string> token = make_automatic_token(path);
    ASSERT_TRUE(token) << token.error().message;
    EXPECT_EQ(testing::content_of(path), std::string(plan::kAutomaticMark) + *token + "\n");
    EXPECT_FALSE(read_secret(path)->others_read);
}

TEST_F(AutomaticToken, IsOneForAllThatMakeItAtTheSameTime) {
    constexpr int kWriters = 8;
    std::vector<std::string> tokens(kWriters);
    {
        std::latch start(kWriters);
        std::vector<std::jthread> writers;
        for (std::string& token : tokens) {
            writers.emplace_back([&token, &start, own_path = path]() mutable {
                start.arrive_and_wait();
                token = make_automatic_token(own_path).value_or("an error");
            });
        }
    }
    EXPECT_THAT(tokens, Each(plan::parse_token(testing::content_of(path), path).value().text));
    const std::filesystem::directory_iterator files(home / ".config/ddlaunch");
    EXPECT_EQ(std::distance(files, {}), 1) << "no draft is left";
}

TEST_F(AutomaticToken, GivesWayToAFileThatHasAppeared) {
    ASSERT_TRUE(write_token(path, "a token of the user's own", false).value());
    EXPECT_EQ(make_automatic_token(path).value(), "a token of the user's own");
    EXPECT_FALSE(write_token(path, "short", false).value());
    EXPECT_TRUE(write_token(path, "short", true).value());
    EXPECT_FALSE(make_automatic_token(path)) << "an invalid file is not passed over";
}

TEST_F(AutomaticToken, StaysInMemoryWithoutAHome) {
    path.clear();
    expect_token_in_memory();
}

TEST_F(AutomaticToken, StaysInMemoryIfTheHomeIsAFolderForEverybody) {
    ASSERT_EQ(::chmod(home.path().c_str(), S_ISVTX | S_IRWXU), 0);
    expect_token_in_memory();
}

TEST_F(AutomaticToken, StaysInMemoryIfTheHomeIsAnotherUsers) {
    if (::chown(home.path().c_str(), kNobody, kNobody) != 0) {
        GTEST_SKIP() << "needs root";
    }
    expect_token_in_memory();
}

TEST_F(AutomaticToken, StaysInMemoryIfTheHomeIsReadOnly) {
    give_up_root();
    ASSERT_EQ(::chmod(home.path().c_str(), S_IRUSR | S_IXUSR), 0);
    expect_token_in_memory();
}

TEST_F(AutomaticToken, IsNotMadeIfAnUnreadableFolderMayHoldOne) {
    give_up_root();
    ASSERT_EQ(::mkdir((home / ".config").c_str(), 0), 0);
    const Result<std::string> token = make_automatic_token(path);
    ASSERT_FALSE(token);
    EXPECT_THAT(token.error().message, HasSubstr(path));
}

}  // namespace
}  // namespace ddl::run
