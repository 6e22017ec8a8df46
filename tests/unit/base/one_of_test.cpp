#include <memory>
#include <string>
#include <utility>

#include <gtest/gtest.h>

#include "base/one_of.hpp"

namespace ddl {
namespace {

using Counted = std::shared_ptr<int>;

TEST(OneOf, AssignmentEndsWhatItReplaces) {
    const Counted counted = std::make_shared<int>();
    OneOf<std::string, Counted> first = counted;
    OneOf<std::string, Counted> second = std::string(100, 'x');
    second = first;
    EXPECT_EQ(counted.use_count(), 3);
    first = std::string("text");
    EXPECT_EQ(std::get<std::string>(first), "text");
    auto& same = second;
    second = std::move(same);
    EXPECT_EQ(std::get<Counted>(second), counted);
    EXPECT_EQ(counted.use_count(), 2);
}

}  // namespace
}  // namespace ddl
