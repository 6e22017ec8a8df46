// A CopyPlan lists the pieces of the program's memory that still have to be copied into one part of a snapshot. The
// functions here divide a plan into slices for the ranks, into batches, and into samples.
//
// They never read the program's memory. Each division depends only on the buffers' sizes, so it is the same on all
// ranks.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

namespace ddl::state {

struct PlannedCopy {
    // The program's memory that is to be copied. It is never empty.
    std::string_view from;
    // The target position in the part's file. A rank that only helps with the copy gets it later from the file's owner.
    std::uint64_t position = 0;
};
using CopyPlan = std::vector<PlannedCopy>;

[[nodiscard]] std::uint64_t bytes_in(const CopyPlan& plan);
// Splits the plan into batches of `bytes` bytes each. The last batch may be smaller.
[[nodiscard]] std::vector<CopyPlan> batches_of(const CopyPlan& plan, std::uint64_t bytes);
// Splits the plan into at most `ranks` slices. A small plan gives fewer slices, and an empty plan gives none.
[[nodiscard]] std::vector<CopyPlan> slices_of(const CopyPlan& plan, int ranks);
// Returns up to 16 short pieces that are spread evenly over the plan.
[[nodiscard]] CopyPlan samples_of(const CopyPlan& plan);

// The sum that a range of the part had when the snapshot was taken. The finished copy is checked against this sum, to
// detect a state that changed during the copy.
struct ExpectedSum {
    // The start of the range within the part's data, not counting the file's header.
    std::uint64_t offset = 0;
    std::uint64_t size = 0;
    std::uint64_t sum = 0;

    [[nodiscard]] bool holds_for(std::string_view part) const;
    friend bool operator==(const ExpectedSum&, const ExpectedSum&) = default;
};

// Returns the sum of the 64-bit words in `bytes` modulo 2^64, a checksum that a GPU can compute too. An incomplete last
// word is padded with zeros.
[[nodiscard]] std::uint64_t sum_of_words(std::string_view bytes);

}  // namespace ddl::state
