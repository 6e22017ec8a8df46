#include <gtest/gtest.h>

#include <chrono>
#include <complex>
#include <span>

#include "ddlaunch/training.hpp"
#include "state/api/state_writer.hpp"

// As in CUDA, its members cannot be inspected.
struct __nv_bfloat16 {  // NOLINT(bugprone-reserved-identifier,readability-identifier-naming)
protected:
    std::uint16_t bits_;
};

namespace named_state_test {

class Opaque {
public:
    explicit Opaque(int start = 0) : count(start) {
    }
    int count;
};
class Declared : public Opaque {
    using Opaque::Opaque;
};

}  // namespace named_state_test

template <>
inline constexpr bool ddlaunch::kIsPlainData<named_state_test::Declared> = true;

namespace named_state_test {

using namespace ddl::state;
using ddlaunch::NamedState;
using ddlaunch::detail::Contents;

template <class Member>
struct With {
    int before[3];
    Member member;
    bool after = true;
};
struct Derived : With<void*> {
    int more;
};
struct Long {
    float values[1000];
    float* unseen;
};
union Either {
    long number;
    void* address;
};

template <Contents kExpected, class... Types>
constexpr bool kAllAre = ((ddlaunch::detail::contents_of<Types>() == kExpected &&
                           ddlaunch::detail::contents_of<With<Types>>() == kExpected) &&
                          ...);

static_assert(kAllAre<Contents::kPlain, double, Contents, float[2][2], std::array<float, 5000>, With<char>, ddl_sampler,
                      std::optional<int>, Declared>);
static_assert(kAllAre<Contents::kPointers, float*, void (*)(), const char* [2], std::array<int*, 2>, With<int*>,
                      Derived, std::string, std::string_view, std::span<float>, ddlaunch::Buffer, std::optional<int*>,
                      std::vector<int>::iterator>);
static_assert(kAllAre<Contents::kUnknown, Opaque, Long, Either, With<int&>, std::mt19937, std::complex<float>,
                      std::chrono::seconds>);

std::vector<std::string> described(const StateListing& listing) {
    std::vector<std::string> lines;
    for (const auto& [memory, stored, bytes] : listing.pieces) {
        lines.push_back(stored.name + " " + stored.type + " " + extents_text(stored.box.shape) + " " +
                        std::to_string(bytes.size()));
    }
    return lines;
}

std::string refusal_of(const std::vector<NamedState>& state) try {
    const StateWriter writer(state, 0);
    return "";
} catch (const std::invalid_argument& error) {
    return error.what();
}

TEST(NamedState, ValuesGetTheirTypesAndShapes) {
    int count = 0;
    float grid[2][3];
    std::vector<double> rows(6);
    std::vector<std::vector<std::uint16_t>> layers{{1}, {}};
    With<char> plain{};
    const std::vector state{ddlaunch::own("count", count),
                            ddlaunch::own("grid", grid),
                            ddlaunch::shard("rows", rows, {9, 2}, {6, 0}),
                            ddlaunch::own("layers", layers),
                            ddlaunch::own("plain", plain),
                            ddlaunch::own("half", ddlaunch::View(grid, {4}, "BF16")),
                            ddlaunch::own("raw", std::vector{ddlaunch::Buffer(grid, 5)})};
    const std::vector<std::string> expected{"count I32 [] 4",     "grid F32 [2, 3] 24", "rows F64 [3, 2] 48",
                                            "layers.0 U16 [1] 2", "layers.1 U16 [0] 0", "plain BYTES16 [] 16",
                                            "half BF16 [4] 8",    "raw.0 U8 [5] 5"};
    EXPECT_EQ(described(list_state(state, 0)), expected);
}

TEST(NamedState, CudasHalfTypesAreNumbers) {
    std::vector<__nv_bfloat16> values(4);
    const std::vector state{ddlaunch::own("all", values), ddlaunch::own("some", ddlaunch::View(values.data(), {3}))};
    EXPECT_EQ(described(list_state(state, 0)), (std::vector<std::string>{"all BF16 [4] 8", "some BF16 [3] 6"}));
}

TEST(NamedState, AViewThatWasNotResizedIsNotFilled) {
    float values[2];
    const auto view = [&values] {
        return ddlaunch::View(values, {2});
    };
    const std::vector state{ddlaunch::own("values", ddlaunch::Resizable{view, [](std::uint64_t) {
                                                                        }})};
    const SnapshotContents contents{{{"values", {5}}}};
    const StateListing listing = list_state(state, 0, &contents);
    listing.after_load.at(0)();
    EXPECT_THROW(listing.late_targets.at("values")(), std::invalid_argument);
}

TEST(NamedState, AVectorIsResizedOnlyIfTheProgramDidSoAndOnlyAfterTheLoad) {
    std::vector<float> values(2);
    const std::vector state{ddlaunch::own("values", values)};
    SnapshotContents contents{{{"values", {5}}}};
    EXPECT_EQ(list_state(state, 0, &contents).pieces.at(0).stored.global_shape, Extents{2});

    contents.shapes[".resized.values"] = {0};
    const StateListing listing = list_state(state, 0, &contents);
    EXPECT_EQ(values.size(), 2U);
    listing.after_load.at(0)();
    EXPECT_EQ(values.size(), 5U);
}

TEST(NamedState, AWrongDescriptionIsRefusedByName) {
    std::vector<float> values(4);
    std::vector<std::vector<float>> list(2, values);
    EXPECT_EQ(refusal_of({ddlaunch::shard("w", values, {6}, {2})}), "");
    EXPECT_EQ(refusal_of({ddlaunch::own("w", values), ddlaunch::replicated("w", values)}),
              "training: `w` is named twice");
    for (const NamedState& wrong :
         {ddlaunch::own("", values), ddlaunch::own(".w", values), ddlaunch::shard("beyond", values, {6}, {3}),
          ddlaunch::shard("wraps", values, {6}, {~0ULL}), ddlaunch::shard("axes", values, {6}, {0, 0}),
          ddlaunch::shard("rows", values, {6, 3}, {0, 0}), ddlaunch::shard("list", list, {8}, {0}),
          ddlaunch::own("null", ddlaunch::View(nullptr, {1}, "U8")),
          ddlaunch::own("huge", ddlaunch::View(values.data(), {~0ULL})),
          ddlaunch::own("type", ddlaunch::View(values.data(), {1}, "float"))}) {
        EXPECT_TRUE(refusal_of({wrong}).starts_with("training: `" + wrong.name + "` ")) << wrong.name;
    }
}

TEST(SavedValues, AListStandsForItsElements) {
    std::string text = "abcd";
    const std::vector<ddlaunch::Buffer> buffers{{&text[2], 2}, {text.data(), 1}};
    const std::array<std::array<char, 1>, 2> flat{{{'x'}, {'y'}}};
    EXPECT_EQ(ddlaunch::detail::bytes_to_save(buffers, text, flat),
              (std::vector<std::string_view>{"cd", "a", "abcd", "xy"}));
}

}  // namespace named_state_test
