// Reads what the checks of the weights need from one rank's tensors, and says what is wrong with a reading.
//
// WeightWatch owns the WeightReader, and calls it from the training thread. A reading holds no address, so any thread
// may judge it later. The free functions do no I/O. README.md explains the checks.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "base/message.hpp"
#include "state/check/float_format.hpp"
#include "state/format/piece.hpp"
#include "state/memory/device_memory.hpp"

namespace ddl::state {

// The likely cause if a tensor differs between ranks. The values correspond to ddl_drift_cause in the C interface.
enum class DriftCause : std::uint8_t { kExcused, kUnknown, kBypass, kUnfrozen, kDeclaration };

struct TensorRole {
    std::string name{};
    std::string type{};
    std::string piece{};     // The tensor's name in the snapshot that is being taken.
    bool is_weight = false;  // Other tensors need not stay finite, and are compared only by samples.
    int source = -1;         // The rank whose copy must equal this one, or -1. On that rank, it is its own.
    DriftCause cause = DriftCause::kExcused;
    // Whether the snapshot stores one copy for all ranks, and must be taken anew if the copies differ.
    bool is_stored_once = false;
};

struct WatchedTensor {
    TensorRole role;
    std::string_view bytes;        // The tensor's memory, which may be on a GPU.
    std::uint64_t device_sum = 0;  // A checksum of the whole tensor, if the caller has had its GPU compute one.
};

struct TensorReading {
    TensorRole role;
    Finiteness at_start = Finiteness::kNan;  // With kNan, nothing that the tensor holds later is a fault.
    Finiteness now = Finiteness::kFinite;
    std::uint64_t digest = 0;
};

struct WeightReading {
    std::uint64_t step = 0;
    std::vector<TensorReading> tensors{};
    // Whether all digests could be read.
    bool is_comparable = false;
    // Whether a GPU was read without a wait for its queued work. The values may then be of several steps.
    bool is_unsynchronized = false;
    // Whether the reading is incomplete, and the last complete one was not finite.
    bool is_presumed_not_finite = false;
};

class WeightReader {
public:
    enum class Depth : std::uint8_t {
        kWithoutWaiting,  // Reads samples, and never waits for a GPU.
        kSamples,         // Reads samples once the GPU has done its queued work.
        kSnapshot,        // Does the same, but the digests of the weights cover them whole.
    };

    // Scans each weight whole when it is first seen. Returns whether most of them hold NaN, as after the load of a
    // state that had diverged.
    bool note_initial(std::span<const WatchedTensor> tensors);
    // Treats the weights that have begun with NaN as if they had begun finite.
    void forget_nan();
    // A GPU that fails gives a reading that is not comparable. Reporting that failure is left to the program.
    [[nodiscard]] WeightReading read(std::uint64_t step, std::span<const WatchedTensor> tensors, Depth depth);

private:
    std::map<std::string, Finiteness> at_start_;
};

// Raises `now` to the worst value of each weight that this part of a snapshot holds.
void scan_part(WeightReading& reading, const PieceTable& table, std::string_view bytes);
// Describes the first weight that has ceased to be finite, or returns "".
[[nodiscard]] std::string non_finite_text(const WeightReading& reading, const std::string& place);

// Encodes the digests with which other ranks compare their tensors.
[[nodiscard]] std::string digests_of_source(const WeightReading& reading, int rank);
// Returns the tensors that differ from those of `source`. A tensor that the source lacks is not among them.
[[nodiscard]] std::vector<TensorRole> differing_tensors(const WeightReading& reading, int source,
                                                        std::string_view digests);
[[nodiscard]] UserMessage drift_message(const TensorRole& tensor, int rank, std::uint64_t step);

}  // namespace ddl::state
