#include "base/small_file.hpp"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <cstdio>
#include <fstream>
#include <thread>
#include <vector>

namespace ddl {
namespace {

TEST(SmallFile, IsReadWhole) {
    const Result<std::string> text = read_small_file("/proc/self/comm");
    ASSERT_TRUE(text) << text.error().message;
    EXPECT_EQ(*text, "base_test\n");
}

class Saved {
public:
    explicit Saved(const std::string& bytes) : path_(::testing::TempDir() + "small_file_test") {
        std::ofstream(path_) << bytes;
    }
    Saved(const Saved&) = delete;
    Saved& operator=(const Saved&) = delete;
    ~Saved() {
        std::remove(path_.c_str());
    }
    [[nodiscard]] const std::string& path() const {
        return path_;
    }

private:
    std::string path_;
};

TEST(SmallFile, IsUtf8HoweverItWasSaved) {
    const std::string kLittle("\xFF\xFEh\0\xFC\0=\xD8\0\xDE\n\0", 12);
    const std::string kBig("\xFE\xFF\0h\0\xFC\xD8=\xDE\0\0\n", 12);
    for (const auto& [written, read] :
         std::vector<std::pair<std::string, std::string>>{{"\xEF\xBB\xBFh0 slots=2\n", "h0 slots=2\n"},
                                                          {"\xEF\xBB\xBF", ""},
                                                          {"\xEF\xBB", "\xEF\xBB"},
                                                          {"a\xEF\xBB\xBF", "a\xEF\xBB\xBF"},
                                                          {kLittle, "h\u00FC\U0001F600\n"},
                                                          {kBig, "h\u00FC\U0001F600\n"},
                                                          {"\xFF\xFE", ""},
                                                          {std::string("\xFF\xFE\0\0\xFC\0\0\0", 8), "\u00FC"},
                                                          {std::string("\0\0\xFE\xFF\0\0\0\xFC", 8), "\u00FC"},
                                                          {"\xFF\xFE\xAC\x20", "\u20AC"},
                                                          {"caf\xE9", "caf\xE9"}}) {
        EXPECT_EQ(read_small_file(Saved(written).path()), Result<std::string>(read));
    }
}

TEST(SmallFile, SaysWhyNot) {
    const Result<std::string> missing = read_small_file("/proc/absent");
    EXPECT_EQ(missing.error().message, "cannot read /proc/absent: No such file or directory");
    EXPECT_TRUE(missing.error().is_missing);
    EXPECT_TRUE(read_small_file("/proc/version/x").error().is_missing);
    EXPECT_EQ(read_small_file("/proc").error().message, "cannot read /proc: Is a directory");
    EXPECT_FALSE(read_small_file("/proc").error().is_missing);
    EXPECT_EQ(read_small_file("/dev/zero").error().message, "/dev/zero is longer than 1 MiB");
}

TEST(SmallFile, NamesWhatIsNoTextAndGuessesNothing) {
    const std::string zero = ": found a zero byte; expected text in UTF-8, or in UTF-16 with a byte order mark";
    const std::string broken =
        ": found a broken character of UTF-16LE, which the file's byte order mark announces; save the file as UTF-8";
    for (const auto& [written, error] :
         std::vector<std::pair<std::string, std::string>>{{std::string("ab\nc\0d", 6), ":2" + zero},
                                                          {std::string("h\0i\0", 4), ":1" + zero},
                                                          {std::string("\0h\0i", 4), ":1" + zero},
                                                          {std::string("\xFF\xFE\n\0\0\0", 6), ":2" + zero},
                                                          {std::string("\xFF\xFE\n\0h", 5), ":2" + broken},
                                                          {std::string("\xFF\xFE=\xD8h\0", 6), ":1" + broken}}) {
        const Saved file(written);
        const Result<std::string> text = read_small_file(file.path());
        EXPECT_EQ(text ? *text : text.error().message, file.path() + error);
    }
}

TEST(SmallFile, APipeNeedsAWriter) {
    const std::string path = ::testing::TempDir() + "small_file_test_pipe";
    ASSERT_EQ(::mkfifo(path.c_str(), S_IRUSR | S_IWUSR), 0);
    const std::chrono::milliseconds at_once(0);
    EXPECT_EQ(read_small_file_within(path, at_once).error().message,
              "cannot read " + path + ": it is a pipe that nobody writes to");
    std::thread writer([path] { std::ofstream(path) << "h0 slots=2\n"; });  // waits for a reader
    EXPECT_EQ(read_small_file_within(path, std::chrono::minutes(1)), Result<std::string>("h0 slots=2\n"));
    writer.join();
    std::remove(path.c_str());
}

}  // namespace
}  // namespace ddl
