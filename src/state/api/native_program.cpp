#include "state/api/native_program.hpp"

#include <bit>

#include "base/concat.hpp"
#include "state/api/state_sample.hpp"
#include "state/format/checksum.hpp"
#include "wire/words.hpp"

namespace ddl::state {
namespace {

// Returns digests of the first 4 KiB of every piece, and of a sample of them all. The sample alone could miss a change
// in a small piece, such as a seeded random generator.
std::string sample_of_each(const std::vector<ListedPiece>& pieces) {
    constexpr std::size_t kStartBytes = 4096;
    std::string digests = std::to_string(checksum_of(sample_of_pieces(pieces)));
    for (ListedPiece piece : pieces) {
        piece.bytes = piece.bytes.substr(0, kStartBytes);
        digests += " " + std::to_string(checksum_of(sample_of_pieces({&piece, 1})));
    }
    return digests;
}

// Nothing shows whether a native program has seeded its weights, so the state has no `weights_seed`.
OpeningState opening_state_of(const StateListing& state) {
    std::string shapes = "shapes";
    std::vector<ListedPiece> numbers;
    std::vector<ListedPiece> weights;
    for (const ListedPiece& piece : state.pieces) {
        // Whether such a piece exists yet depends on whether the program has loaded a checkpoint.
        if (piece.memory.is_made_on_load) {
            continue;
        }
        const Piece& stored = piece.stored;
        // A struct, such as a random generator, may be a single element too.
        const bool is_number = piece.bytes.size() == stored.element_bytes && stored.element_bytes <= sizeof(double);
        (is_number ? numbers : weights).push_back(piece);
        shapes += concat(
            {stored.name, " ", stored.type, piece.memory.is_resizable ? "" : extents_text(stored.global_shape), "\n"});
    }
    // The adapter for libtorch lists each optimiser's default rate as a setting. The other settings are a Sampler's.
    std::string optimizer = "optimizer";
    std::string data = "data";
    for (const ListedSetting& setting : state.settings) {
        (setting.name.ends_with(".defaults.lr") ? optimizer : data) +=
            setting.name + wire::encode_words({std::bit_cast<std::uint64_t>(setting.value)});
    }
    return {.shapes = checksum_of(shapes),
            .optimizer = checksum_of(optimizer),
            .data = checksum_of(data),
            .weights = checksum_of(sample_of_each(weights)),
            .numbers = checksum_of(sample_of_each(numbers))};
}

}  // namespace

// `model` is a constant here, and deliberately does not include the tensors' shapes. With --resume=latest, a program
// may therefore add state to its training, and a changed shape fails the load with the name of its tensor.
ProgramFacts describe_native_program(const StateListing& state) {
    return {.is_byte_interface = false, .model = "named state", .opening = opening_state_of(state)};
}

}  // namespace ddl::state
