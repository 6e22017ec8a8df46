// What counts as a weight, as one that is no longer finite, and as a replica that differs.
#include "state/check/weight_reading.hpp"

#include <gmock/gmock.h>

#include <array>
#include <cmath>
#include <cstring>

#include "state/api/native_weights.hpp"

namespace ddl::state {
namespace {

using testing::AllOf;
using testing::ElementsAre;
using testing::HasSubstr;
using Depth = WeightReader::Depth;

constexpr std::size_t kUnsampled = 12345;

std::string_view bytes_of_floats(const std::vector<float>& values) {
    return {reinterpret_cast<const char*>(values.data()), values.size() * sizeof(float)};
}

WatchedTensor weight_of(const std::string& name, const std::vector<float>& values, int source = -1) {
    return {{name, "F32", name, true, source}, bytes_of_floats(values)};
}

// All patterns of the upper 16 bits are tried, with and without the lowest bit, at each place of a word and after it.
TEST(Finiteness, AgreesWithTheDecodedElement) {
    for (const char* const type : {"F8_E4M3", "F8_E5M2", "F16", "BF16", "F32", "F64"}) {
        const FloatFormat format = FloatFormat::of(type).value();
        const std::size_t size = format.bytes();
        for (std::uint64_t pattern = 0; pattern < (1U << 17U); ++pattern) {
            const std::uint64_t bits = ((pattern >> 1U) << (size > 2 ? 8 * size - 16 : 0)) | (pattern & 1U);
            const std::size_t index = pattern % 9;
            std::string elements(9 * size, '\0');
            std::memcpy(&elements[index * size], &bits, size);
            const double value = format.element(elements, index);
            const Finiteness if_number = std::isinf(value) ? Finiteness::kInfinite : Finiteness::kFinite;
            ASSERT_EQ(format.finiteness(elements), std::isnan(value) ? Finiteness::kNan : if_number) << type << bits;
        }
    }
}

class Weights : public testing::Test {
protected:
    std::string complaint_of_snapshot() {
        WeightReading reading = reader_.read(7, tensors_, Depth::kSnapshot);
        const Piece piece{"mask", "F32", 4, PieceKind::kOwn, {mask_.size()}, whole_box({mask_.size()}), {0}};
        TableSections sections;
        EXPECT_TRUE(sections.set(0, {&piece, 1}));
        scan_part(reading, PieceTable::decode(*sections.encode(piece.bytes()), piece.bytes()).value(),
                  bytes_of_floats(mask_));
        return non_finite_text(reading, "");
    }

    std::vector<float> mask_ = std::vector<float>(1U << 16U);
    std::vector<float> other_ = std::vector<float>(8);
    std::array<WatchedTensor, 2> tensors_{weight_of("mask", mask_, 0), weight_of("other", other_, 0)};
    WeightReader reader_;
};

TEST_F(Weights, ASnapshotIsCheckedWhole) {
    reader_.note_initial(tensors_);
    mask_[kUnsampled] = INFINITY;
    EXPECT_EQ(non_finite_text(reader_.read(7, tensors_, Depth::kWithoutWaiting), ""), "");
    EXPECT_EQ(complaint_of_snapshot(), "the weights are no longer finite: `mask` holds infinity at step 7");
}

TEST_F(Weights, InfinityFromTheStartExcusesNoNan) {
    mask_[kUnsampled] = -INFINITY;
    reader_.note_initial(tensors_);
    EXPECT_EQ(complaint_of_snapshot(), "");
    mask_[kUnsampled] = NAN;
    reader_.note_initial(tensors_);
    EXPECT_THAT(complaint_of_snapshot(), HasSubstr("NaN"));
}

TEST_F(Weights, NanFromTheStartIsExcusedUnlessMostWeightsHaveIt) {
    other_[0] = NAN;
    EXPECT_FALSE(WeightReader().note_initial(tensors_));
    mask_[0] = NAN;
    EXPECT_TRUE(reader_.note_initial(tensors_));
    EXPECT_EQ(complaint_of_snapshot(), "");
    reader_.forget_nan();
    EXPECT_THAT(non_finite_text(reader_.read(7, tensors_, Depth::kWithoutWaiting), ""), HasSubstr("NaN"));
}

TEST_F(Weights, OnlyTensorsThatTheSourceHasAreCompared) {
    const auto of_source = [this](Depth depth) {
        return digests_of_source(reader_.read(7, std::span(tensors_).first(1), depth), 0);
    };
    const std::string of_look = of_source(Depth::kWithoutWaiting);
    const std::string of_snapshot = of_source(Depth::kSnapshot);
    mask_[kUnsampled] = other_[0] = 1;
    EXPECT_TRUE(differing_tensors(reader_.read(7, tensors_, Depth::kWithoutWaiting), 0, of_look).empty());
    const WeightReading reading = reader_.read(7, tensors_, Depth::kSnapshot);
    EXPECT_TRUE(differing_tensors(reading, 2, of_snapshot).empty());
    const std::vector<TensorRole> differing = differing_tensors(reading, 0, of_snapshot);
    ASSERT_EQ(differing.size(), 1U);
    EXPECT_THAT(drift_message(differing.front(), 3, 7).what, AllOf(HasSubstr("`mask`"), HasSubstr("ranks 0 and 3")));
}

TEST(NativeWeights, MetricsCountersAndOwnBuffersAreNone) {
    std::vector<float> array(4);
    std::vector<int> integers(4);
    double number = 0;
    const auto weights_in = [](const std::vector<ddlaunch::NamedState>& state) {
        return names_of_weights(list_state(state, 0).pieces);
    };
    using ddlaunch::own;
    using ddlaunch::replicated;
    EXPECT_THAT(
        weights_in({replicated("w", array), replicated("state.bestLoss", array), replicated("weight_grads", array),
                    replicated("retrieval", array), replicated("rate", number), replicated("bias", number),
                    replicated("ids", integers), own("batch", array), own("grads.weight", array)}),
        ElementsAre("bias", "retrieval", "w"));
    EXPECT_THAT(weights_in({replicated("weights", array), replicated("class_precision", array)}),
                ElementsAre("weights"));
    EXPECT_THAT(weights_in({own("w", array), own("best", array)}), ElementsAre("w"));
}

}  // namespace
}  // namespace ddl::state
