#include <memory>
#include <string>
#include <type_traits>
#include <utility>

#include <gtest/gtest.h>

#include "base/one_of.hpp"
#include "base/result.hpp"

namespace ddl {
namespace {

using Counted = std::shared_ptr<int>;

static_assert(!std::is_copy_constructible_v<Result<std::unique_ptr<int>>>);
static_assert(!std::is_constructible_v<Result<bool>, Result<int>>, "success must not turn into a value");

TEST(Expected, IsAValueOrAnError) {
    const Result<int> good = 0;
    const Result<int> bad = fail("why");
    EXPECT_TRUE(good);
    EXPECT_FALSE(bad);
    EXPECT_EQ(good.value_or(7), 0);
    EXPECT_EQ(bad.value_or(7), 7);
    EXPECT_EQ(bad.error().message, "why");
    EXPECT_TRUE(good == 0 && good != 1 && bad != 0 && good != bad && bad == fail("why") && bad != fail("other"));
    EXPECT_TRUE(Result<void>());
    EXPECT_FALSE(Result<void>(fail("")));
}

TEST(Expected, ACopyOfFalseIsFalse) {
    Result<bool> no = false;
    EXPECT_FALSE(*Result<bool>(no));
}

TEST(Expected, AssignmentEndsWhatItReplaces) {
    const Counted value = std::make_shared<int>();
    const Counted error = std::make_shared<int>();
    {
        Expected<Counted, Counted> first = value;
        Expected<Counted, Counted> second = first;
        EXPECT_EQ(value.use_count(), 3);
        first = unexpected(error);
        second = first;
        EXPECT_EQ(value.use_count(), 1);
        EXPECT_EQ(error.use_count(), 3);
        second = second.error();
        EXPECT_EQ(second.value(), error);
    }
    EXPECT_EQ(error.use_count(), 1);
}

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
