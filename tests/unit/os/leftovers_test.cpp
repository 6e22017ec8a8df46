// What killed agents left is removed; what belongs to the living is not.
#include "os/leftovers.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "os/host.hpp"
#include "os/unix_socket.hpp"

namespace ddl::os {
namespace {

namespace fs = std::filesystem;

class Leftovers : public ::testing::Test {
protected:
    void SetUp() override {
        fs::create_directory(folder_);
    }
    void TearDown() override {
        fs::remove_all(folder_);
    }
    [[nodiscard]] std::string path(const std::string& name) const {
        return folder_ + "/" + name;
    }
    [[nodiscard]] std::string directory(const std::string& name) const {
        fs::create_directory(path(name));
        std::ofstream(path(name) + "/error.json") << "{}";
        return path(name);
    }

    std::string folder_ = "/tmp/ddl-leftovers-" + random_hex(4);
    // As if an hour had passed: the time of a change cannot be set back.
    std::time_t later_ = std::time(nullptr) + 3600;
};

TEST_F(Leftovers, OfTheDeadAreRemoved) {
    const std::string dead = directory("ddlaunch-0123456789abcdef");
    ASSERT_TRUE(listen_at(dead + ".sock")) << "and closed at once";
    clear_leftovers(folder_);
    EXPECT_TRUE(fs::exists(dead)) << "too young: it may be about to listen";
    EXPECT_TRUE(fs::exists(dead + ".sock"));
    clear_leftovers(folder_, later_);
    EXPECT_FALSE(fs::exists(dead));
    EXPECT_FALSE(fs::exists(dead + ".sock"));
}

TEST_F(Leftovers, OfTheLivingStay) {
    const std::string living = directory("ddlaunch-0123456789abcdef");
    const auto listener = listen_at(living + ".sock");
    ASSERT_TRUE(listener) << listener.error().message;
    clear_leftovers(folder_, later_);
    EXPECT_TRUE(fs::exists(living + "/error.json"));
    EXPECT_TRUE(fs::exists(living + ".sock"));
}

TEST_F(Leftovers, OtherNamesAreNoBusinessOfOurs) {
    const std::string target = directory("target");
    fs::create_directory_symlink(target, path("ddlaunch-1"));
    ASSERT_TRUE(listen_at(path("ddlaunch-1.sock")));
    ASSERT_TRUE(listen_at(path("others.sock")));
    std::ofstream(path("ddlaunch-2.sock")) << "a file";
    const std::string alone = directory("ddlaunch-ports-1000");
    clear_leftovers(folder_, later_);
    EXPECT_FALSE(fs::exists(path("ddlaunch-1.sock")));
    for (const std::string& kept : {target + "/error.json", path("ddlaunch-1"), path("others.sock"),
                                    path("ddlaunch-2.sock"), alone + "/error.json"}) {
        EXPECT_TRUE(fs::exists(kept)) << kept;
    }
    clear_leftovers(path("missing"), later_);
}

}  // namespace
}  // namespace ddl::os
