// Who is who, by what a machine's files and variables say.
#include "base/user.hpp"

#include <gtest/gtest.h>

namespace ddl {
namespace {

constexpr std::string_view kPasswd =
    "root:x:0:0::/root:/bin/sh\n# a remark\n+::::::\nann:x:1000:1000::/home/ann:/bin/sh";

TEST(User, IsNamedByPasswdAndElseByWhatTheyClaim) {
    EXPECT_EQ(identify_user(1000, kPasswd, "bob"), (User{"ann", 1000}));
    EXPECT_EQ(identify_user(5000, kPasswd, "bob"), (User{"bob", 5000}));
    EXPECT_EQ(identify_user(5000, kPasswd, "root"), (User{"", 5000})) << "setpriv leaves USER as it was";
    EXPECT_EQ(identify_user(5000, "", "*"), (User{"", 5000}));
}

TEST(User, IsTheSameByNameAndElseByUid) {
    EXPECT_TRUE(is_same_user({"ann", 1000}, {"ann", 1001})) << "two hosts without a directory service";
    EXPECT_FALSE(is_same_user({"ann", 1000}, {"bob", 1000})) << "the first account of two workstations";
    EXPECT_TRUE(is_same_user({"ann", 1000}, {"", 1000}));
    EXPECT_FALSE(is_same_user({"ann"}, {"", 1000}));
    EXPECT_FALSE(is_same_user({"ann"}, {}));
}

TEST(User, IsAdmittedOnlyIfListed) {
    const Users users = {{"ann", 1000}, {"bob"}, {"", 7}};
    EXPECT_TRUE(is_admitted({"bob", 1}, users));
    EXPECT_TRUE(is_admitted({"carl", 7}, users));
    EXPECT_FALSE(is_admitted({"carl", 8}, users));
    EXPECT_FALSE(is_admitted({}, users));
    EXPECT_TRUE(is_admitted({"", 8}, {{"ann", 1000}, {std::string(kAnyUser)}}));
}

TEST(User, ARefusalNamesBothAndTheFlag) {
    EXPECT_EQ(refusal_of_user({"", 7}, {{"ann", 1000}}),
              "the job belongs to ann, not to user 7; to allow this, start the job with --allow-users=7");
}

TEST(User, HasTheRangesOfSubuid) {
    constexpr std::string_view kSubuid = "bob:100000:65536\nann:165536:65536\r\n1000:500000:10\nann:x:y\n:1:9\n";
    for (const std::int64_t own : {165'536, 231'071, 500'009}) {
        EXPECT_TRUE(is_subordinate_uid(own, {"ann", 1000}, kSubuid)) << own;
    }
    for (const std::int64_t other : {5, 165'535, 231'072, 500'010}) {
        EXPECT_FALSE(is_subordinate_uid(other, {"ann", 1000}, kSubuid)) << other;
    }
    EXPECT_FALSE(is_subordinate_uid(5, {"", 1000}, kSubuid));
}

TEST(User, HasAnotherUidOutsideItsNamespace) {
    constexpr std::string_view kMap = "         0       1000          1\n         1     100000      65536\n";
    EXPECT_EQ(outer_uid(0, kMap), 1000);
    EXPECT_EQ(outer_uid(7, kMap), 100'006);
    EXPECT_EQ(outer_uid(65'537, kMap), 65'537);
    EXPECT_EQ(outer_uid(7, "         0          0 4294967295\n"), 7);
    EXPECT_EQ(outer_uid(7, ""), 7);
}

}  // namespace
}  // namespace ddl
