// Takes small samples of tensors, and encodes them as the notes that an agent stores beside a snapshot.
//
// Only read_blocks() touches the program's memory, and nothing else here does I/O. README.md has the format.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "state/memory/device_memory.hpp"
#include "wire/fields.hpp"

namespace ddl::state {

// Special type names for values that the program reports during a step, as opposed to saved tensors. A TEXT value is
// shown to the user if it differs. A changed HINT value does not fail the check, but may explain a failure. A LATENT
// value, such as the random state, may take effect only after the repeated steps. If it has changed, the resume is not
// called exact, even if those steps gave the same results as before.
inline constexpr std::string_view kTextType = "TEXT";
inline constexpr std::string_view kHintType = "HINT";
inline constexpr std::string_view kLatentType = "LATENT";

struct TensorLabel {
    std::string object{};  // The name of the saved object that contains the tensor.
    std::string name{};    // The tensor's name or, for an observed value, a phrase such as "the learning rate".
    std::string type{};    // The element type as snapshots name it, such as "F32".
    bool is_replicated = false;
};

struct CheckedTensor {
    TensorLabel label;
    std::string_view bytes;  // The tensor's memory, which may be on a GPU.
};

// Says when a sample was taken, relative to its snapshot. The numeric values are stored in files and must not change.
enum class Moment : std::uint8_t { kSnapshot, kFirstInputs, kFirstUpdate, kFirstStep, kSecondInputs, kSecondStep };

struct Sample {
    Moment moment = Moment::kSnapshot;
    std::uint64_t id = 0;  // a checksum of the tensor's name and type
    std::uint64_t tensor_bytes = 0;
    // The sampled bytes. If equal tensors are sampled with different lengths, the shorter sample is a prefix of the
    // longer.
    std::string bytes{};
    TensorLabel label{};  // The label is not encoded, so it is empty in samples that decode_notes() returns.
};

void fields(auto& archive, Sample& sample) {
    wire::name_fields(archive, "moment, id, tensor_bytes, bytes", sample.moment, sample.id, sample.tensor_bytes,
                      sample.bytes);
}

inline constexpr std::size_t kBlockBytes = 32;

// Copies up to `wanted` sampled blocks of the tensor into `to`, without waiting for a device's queued work. If the
// tensor's last block is short, it is padded with zeros.
void read_blocks(std::string& to, std::string_view tensor, std::size_t wanted, DeviceMemory& memory);
// Samples the tensors, after waiting for the queued work of each device that holds one of them. Throws CheckpointError
// if a device fails.
[[nodiscard]] std::vector<Sample> take_samples(std::span<const CheckedTensor> tensors, DeviceMemory& memory);

[[nodiscard]] std::string encode_note(std::vector<Sample> samples);
// Returns the samples of all whole notes in `bytes`. It skips anything else, such as the observations of 0.4.0.
[[nodiscard]] std::vector<Sample> decode_notes(std::string_view bytes);

}  // namespace ddl::state
