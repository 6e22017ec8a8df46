#include "state/api/native_program.hpp"

#include <array>
#include <bit>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <map>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "state/api/state_sample.hpp"
#include "wire/words.hpp"

namespace ddl::state {
namespace {

// Returns whether the piece is a single integer from 0 to 65535, such as a fold's number. Such a value can identify a
// training, whereas a larger number may be a time, an id or a random seed that changes with each launch.
bool is_small_integer(const ListedPiece& piece) {
    constexpr std::size_t kSmallBytes = 2;
    if (piece.bytes.size() != piece.stored.element_bytes || piece.stored.type.find_first_of("IU") != 0) {
        return false;
    }
    // The sample ends with the integer's bytes in little-endian order. All but the lowest two must be zero.
    const std::string sample = sample_of_pieces({&piece, 1});
    return sample.find_first_not_of('\0', sample.size() - piece.bytes.size() + kSmallBytes) == std::string::npos;
}

// Returns the piece's value if it is a single number with at most four digits, such as a learning rate, and otherwise
// "". Somebody has chosen such a number, whereas a weight that is drawn at random has many digits.
template <class Number>
std::string round_number_in(const ListedPiece& piece) {
    if (piece.bytes.size() != sizeof(Number) || piece.stored.type != "F" + std::to_string(8 * sizeof(Number))) {
        return "";
    }
    const std::string sample = sample_of_pieces({&piece, 1});
    Number value = 0;
    std::memcpy(&value, &sample[sample.size() - sizeof(Number)], sizeof(Number));
    std::array<char, 16> text{};
    std::snprintf(text.data(), text.size(), "%.4g ", static_cast<double>(value));
    return static_cast<Number>(std::strtod(text.data(), nullptr)) == value ? text.data() : "";
}

// Summarises the initial state as traits, which distinguish the trainings of one program. Small integers, such as a
// fold's number, get a separate trait, because an unseeded program fills its other tensors differently at each start.
std::map<Trait, std::string> traits_of_state(const StateListing& state) {
    std::map<Trait, std::string> traits;
    std::vector<ListedPiece> integers;
    std::vector<ListedPiece> tensors;
    for (const ListedPiece& piece : state.pieces) {
        const Piece& stored = piece.stored;
        if (piece.memory.is_made_on_load) {
            // Skip this piece, because whether it exists yet depends on whether the program has loaded a checkpoint.
            continue;
        }
        traits[Trait::kSite] += round_number_in<float>(piece) + round_number_in<double>(piece);
        (is_small_integer(piece) ? integers : tensors).push_back(piece);
        traits[Trait::kShapes] += concat({stored.name, " ", stored.type, "\n"});
        traits[piece.memory.is_resizable ? Trait::kTensors : Trait::kShapes] += extents_text(stored.global_shape);
    }
    for (const ListedSetting& setting : state.settings) {
        traits[Trait::kSettings] += setting.name + wire::encode_words({std::bit_cast<std::uint64_t>(setting.value)});
    }
    traits[Trait::kValues] = sample_of_pieces(integers);
    traits[Trait::kTensors] += sample_of_pieces(tensors);
    return traits;
}

// Returns a digest of the first 4 KiB of every piece. traits_of_state() samples the state only as a whole, and so may
// miss a change in a small piece, such as a seeded random generator.
std::string start_of_each_piece(const StateListing& state) {
    constexpr std::size_t kStartBytes = 4096;
    std::string digests;
    for (ListedPiece piece : state.pieces) {
        piece.bytes = piece.bytes.substr(0, kStartBytes);
        digests += piece.memory.is_made_on_load ? "" : digest(sample_of_pieces({&piece, 1}));
    }
    return digests;
}

}  // namespace

// `model` is a constant here, and deliberately does not include the tensors' shapes. If a program with a single
// training changes a shape, it therefore still finds its snapshot and fails to load it, and does not silently start
// over.
ProgramFacts describe_native_program(const StateListing& state) {
    return {.is_byte_interface = false,
            .model = "named state",
            .traits = traits_of_state(state),
            .fresh_state = start_of_each_piece(state)};
}

}  // namespace ddl::state
