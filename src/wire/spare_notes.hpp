// The job notes (job_note.hpp) by which a round finds the spares that may have parts of its snapshot. Pure.
//
// Rank 0 puts a SpareCall. The coordinator answers with the number of spares, and each spare with the contact at which
// it serves its parts. Its text is empty if it has none, and an error message if it cannot serve them. All these notes
// have the round's generation. An agent of 0.4.0 passes them on, and does not answer.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "wire/word_codec.hpp"

namespace ddl::wire {

inline constexpr std::string_view kSpareCallKey = "spares/call";
inline constexpr std::string_view kSpareCountKey = "spares/count";
inline constexpr std::string_view kSpareContactPrefix = "spares/contact/";

// A spare names its own address on the route to this store.
struct SpareCall {
    std::string master_addr{};
    std::uint64_t master_port = 0;
};
DDL_FIELDS(SpareCall, master_addr, master_port)

struct SpareCount {
    std::uint64_t spares = 0;
};
DDL_FIELDS(SpareCount, spares)

}  // namespace ddl::wire
