// Bounded samples of tensors, and the notes in which an agent keeps them beside a snapshot.
//
// Only take_samples() touches the program's memory, and the rest is pure. README.md explains the format.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "state/memory/device_memory.hpp"
#include "wire/fields.hpp"

namespace ddl::state {

// These types are for observed values only. A text is shown to the user. A hint that has changed is no difference by
// itself, but may explain one.
inline constexpr std::string_view kTextType = "TEXT";
inline constexpr std::string_view kHintType = "HINT";

struct TensorLabel {
    std::string object{};  // the named object that has the tensor
    std::string name{};    // for an observed value, a phrase such as "the learning rate"
    std::string type{};    // as a piece's
    bool is_replicated = false;
};

struct CheckedTensor {
    TensorLabel label;
    std::string_view bytes;  // these may lie on a device
};

// When a sample was taken, counted from its snapshot. Notes store these numbers.
enum class Moment : std::uint8_t { kSnapshot, kFirstInputs, kFirstUpdate, kFirstStep, kSecondInputs, kSecondStep };

struct Sample {
    Moment moment = Moment::kSnapshot;
    std::uint64_t id = 0;  // a checksum of the tensor's name and type
    std::uint64_t tensor_bytes = 0;
    std::string bytes{};  // of two samples of equal tensors, the shorter is a prefix of the longer
    TensorLabel label{};  // notes leave it out
};

void fields(auto& archive, Sample& sample) {
    wire::name_fields(archive, "moment, id, tensor_bytes, bytes", sample.moment, sample.id, sample.tensor_bytes,
                      sample.bytes);
}

// Waits for the work of each device that has one of the tensors. Throws CheckpointError if a device fails.
[[nodiscard]] std::vector<Sample> take_samples(std::span<const CheckedTensor> tensors, DeviceMemory& memory);

[[nodiscard]] std::string encode_note(std::vector<Sample> samples);
// Returns the samples of all whole notes in `bytes`. It skips anything else, such as the observations of 0.4.0.
[[nodiscard]] std::vector<Sample> decode_notes(std::string_view bytes);

}  // namespace ddl::state
