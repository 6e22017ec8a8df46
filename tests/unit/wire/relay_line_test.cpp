#include "wire/relay_line.hpp"

#include <gtest/gtest.h>

namespace ddl::wire {
namespace {

TEST(RelayLine, CarriesAnyBytesInOneLineBehindOtherOutput) {
    const RelayLine line{RelayLine::Kind::kAnswer, 12, "/dev/shm/a b.sock", std::string("a\n\0\xff", 4), "", "j"};
    std::string text = encode_relay_line(line);
    ASSERT_EQ(text.find('\n'), text.size() - 1);
    text.pop_back();
    EXPECT_EQ(decode_relay_line(text), line);
    EXPECT_EQ(decode_relay_line("from a prolog" + text), line);
    EXPECT_FALSE(decode_relay_line(text + "0"));
    EXPECT_FALSE(decode_relay_line(text + "zz"));
    EXPECT_FALSE(decode_relay_line("from a prolog"));
    EXPECT_FALSE(decode_relay_line("ddlaunch-relay-1 6 0    "));
}

}  // namespace
}  // namespace ddl::wire
