#include "run/output/file_message.hpp"

#include <gtest/gtest.h>

namespace ddl::run {
namespace {

TEST(FileMessage, ComesBackAsItWas) {
    const std::vector<FileMessage> messages = {
        {FileMessage::Kind::kHandle, 0, {}},
        {FileMessage::Kind::kCopy, 0xFFFFFFFF, {"", "/logs/a b\nc", std::string("\0\xff", 2)}},
        {FileMessage::Kind::kDone, 7, {std::string(100'000, 'x')}},
    };
    for (const FileMessage& message : messages) {
        EXPECT_EQ(decode_file_message(encode(message)), message);
    }
}

TEST(FileMessage, ACutOneIsNone) {
    const std::string bytes = encode({FileMessage::Kind::kLook, 3, {"a", "bc"}});
    for (std::size_t size = 0; size < bytes.size(); ++size) {
        const auto decoded = decode_file_message(std::string_view(bytes).substr(0, size));
        EXPECT_TRUE(!decoded || decoded->words.size() < 2) << size;
    }
    EXPECT_FALSE(decode_file_message("\x7f____"));
}

}  // namespace
}  // namespace ddl::run
