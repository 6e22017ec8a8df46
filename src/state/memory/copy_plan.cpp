#include "state/memory/copy_plan.hpp"

#include <algorithm>

#include "wire/words.hpp"

namespace ddl::state {

std::uint64_t bytes_in(const CopyPlan& plan) {
    std::uint64_t bytes = 0;
    for (const PlannedCopy& copy : plan) {
        bytes += copy.from.size();
    }
    return bytes;
}

std::vector<CopyPlan> batches_of(const CopyPlan& plan, std::uint64_t bytes) {
    std::vector<CopyPlan> batches;
    std::uint64_t room = 0;
    for (const PlannedCopy& copy : plan) {
        for (std::size_t done = 0; done < copy.from.size();) {
            if (room == 0) {
                batches.emplace_back();
                room = bytes;
            }
            const std::string_view piece = copy.from.substr(done, room);
            batches.back().push_back({piece, copy.position + done});
            done += piece.size();
            room -= piece.size();
        }
    }
    return batches;
}

std::vector<CopyPlan> slices_of(const CopyPlan& plan, int ranks) {
    constexpr std::uint64_t kMinSliceBytes = std::uint64_t{1} << 20U;
    const auto count = static_cast<std::uint64_t>(std::max(ranks, 1));
    return batches_of(plan, std::max((bytes_in(plan) + count - 1) / count, kMinSliceBytes));
}

CopyPlan samples_of(const CopyPlan& plan) {
    constexpr std::uint64_t kSamples = 16;
    constexpr std::size_t kSampleBytes = 256;
    CopyPlan samples;
    for (const CopyPlan& stretch : batches_of(plan, std::max(bytes_in(plan) / kSamples + 1, kSampleBytes))) {
        samples.push_back({stretch.front().from.substr(0, kSampleBytes), stretch.front().position});
    }
    return samples;
}

std::uint64_t sum_of_words(std::string_view bytes) {
    const std::size_t words = bytes.size() / wire::kWordBytes;
    std::uint64_t sum = 0;
    bytes.copy(reinterpret_cast<char*>(&sum), wire::kWordBytes, words * wire::kWordBytes);
    const char* const start = bytes.data();
    for (std::size_t index = 0; index < words; ++index) {
        std::uint64_t word = 0;
        std::memcpy(&word, start + index * wire::kWordBytes, sizeof word);
        sum += word;
    }
    return sum;
}

bool ExpectedSum::holds_for(std::string_view part) const {
    return offset <= part.size() && size <= part.size() - offset && sum_of_words(part.substr(offset, size)) == sum;
}

}  // namespace ddl::state
