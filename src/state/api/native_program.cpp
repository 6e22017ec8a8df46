#include "state/api/native_program.hpp"

#include <dlfcn.h>

#include <algorithm>
#include <bit>
#include <filesystem>
#include <map>
#include <system_error>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "state/api/state_sample.hpp"
#include "wire/words.hpp"

namespace ddl::state {
namespace {

namespace fs = std::filesystem;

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

// Returns the names of the environment variables that the executable has read. The preloaded shim library records them
// (src/modules/shim_variables.cpp), so the set is empty without the shim.
std::set<std::string> variables_read_by_executable() {
    const auto name_at = reinterpret_cast<const char* (*)(std::size_t)>(::dlsym(RTLD_DEFAULT, "ddl_shim_variable"));
    std::set<std::string> names;
    for (std::size_t index = 0; name_at != nullptr && name_at(index) != nullptr; ++index) {
        names.insert(name_at(index));
    }
    return names;
}

// Returns whether this process has `path` open for writing. The permission bits of a link in /proc/self/fd show the
// mode in which the file was opened.
bool is_open_for_writing(const fs::path& path) {
    std::error_code error;
    for (fs::directory_iterator link("/proc/self/fd", error), end; link != end; link.increment(error)) {
        const bool writes = (link->symlink_status(error).permissions() & fs::perms::owner_write) != fs::perms::none;
        if (writes && fs::equivalent(link->path(), path, error)) {
            return true;
        }
    }
    return false;
}

}  // namespace

// `model` is a constant here, and deliberately does not include the tensors' shapes. If a program with a single
// training changes a shape, it therefore still finds its snapshot and fails to load it, and does not silently start
// over.
ProgramFacts describe_native_program(const StateListing& state) {
    ProgramFacts program{.is_named_by_command = true, .outputs = outputs_named_by_arguments(), .model = "named state"};
    program.traits = traits_of_state(state);
    program.variables = variables_read_by_executable();
    if (std::ranges::any_of(program.variables, may_be_setting)) {
        program.fresh_state = start_of_each_piece(state);
    }
    std::error_code error;
    if (const fs::path file = fs::read_symlink("/proc/self/exe", error); !error) {
        program.files.push_back({file.string(), "program"});
    }
    return program;
}

std::set<std::string> outputs_named_by_arguments() {
    std::set<std::string> outputs;
    for (const std::string& path : paths_in_process_arguments()) {
        if (is_open_for_writing(path)) {
            outputs.insert(path);
        }
    }
    return outputs;
}

}  // namespace ddl::state
