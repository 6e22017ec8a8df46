// Defines the job notes (job_note.hpp) by which a round finds the spare nodes that may hold parts of its snapshot.
//
// Rank 0 writes a SpareCall note. The coordinator answers with the number of spares, and each spare answers with the
// address at which it serves its parts. A spare's note is empty if it has no parts, and holds an error message if it
// cannot serve them. All these notes have the round's generation.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "wire/word_codec.hpp"

namespace ddl::wire {

inline constexpr std::string_view kSpareCallKey = "spares/call";
inline constexpr std::string_view kSpareCountKey = "spares/count";
inline constexpr std::string_view kSpareContactPrefix = "spares/contact/";

// Holds the address of the round's store. Each spare answers with the local address from which it reaches that store.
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
