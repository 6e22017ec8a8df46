// What a snapshot still has to copy of one part, and how that is divided among ranks, into batches and into samples.
//
// Pure: it never reads the program's memory. Every division depends only on the buffers' sizes, so it is the same on
// all ranks.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

namespace ddl::state {

struct PlannedCopy {
    std::string_view from;       // never empty
    std::uint64_t position = 0;  // in the part's file; a rank that does not write the part is told it later
};
using CopyPlan = std::vector<PlannedCopy>;

[[nodiscard]] std::uint64_t bytes_in(const CopyPlan& plan);
// Each result has `bytes`, but the last may have fewer.
[[nodiscard]] std::vector<CopyPlan> batches_of(const CopyPlan& plan, std::uint64_t bytes);
// At most one slice for each rank. A small plan has fewer, and an empty one has none.
[[nodiscard]] std::vector<CopyPlan> slices_of(const CopyPlan& plan, int ranks);
// A few short pieces, evenly spread.
[[nodiscard]] CopyPlan samples_of(const CopyPlan& plan);

// What a stretch of the part held when the snapshot was taken. The finished copy is checked against it.
struct ExpectedSum {
    std::uint64_t offset = 0;  // in the part's bytes
    std::uint64_t size = 0;
    std::uint64_t sum = 0;

    [[nodiscard]] bool holds_for(std::string_view part) const;
    friend bool operator==(const ExpectedSum&, const ExpectedSum&) = default;
};

// The wrapping sum of the 64-bit words, which a GPU can compute too. A short last word is filled with zeros.
[[nodiscard]] std::uint64_t sum_of_words(std::string_view bytes);

}  // namespace ddl::state
