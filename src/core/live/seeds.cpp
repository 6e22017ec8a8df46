#include "core/live/seeds.hpp"

#include <vector>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "wire/seed_notes.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::core {
namespace {

std::string decimal_digest(std::string_view text) {
    const std::string hexadecimal = digest(text);
    std::string_view rest = hexadecimal;
    std::uint64_t number = 0;
    wire::take_field(rest, "", number, 16);
    return std::to_string(number);
}

}  // namespace

void Seeds::begin_round(std::uint64_t generation) {
    generation_ = generation;
    requests_.clear();
}

std::string Seeds::deal(std::string_view key, JobMemory& memory) {
    if (memory.launch() == 0) {
        return "";
    }
    const std::vector<wire::JobNote> kept = memory.notes().with_prefix(wire::kSeedBaseKey);
    const std::string round = concat({std::to_string(generation_), " ", std::to_string(memory.launch())});
    const std::string process = concat({std::to_string(requests_[std::string(key)]++), key});
    return concat({kept.empty() ? decimal_digest(round) : kept.front().text, " ", decimal_digest(process)});
}

}  // namespace ddl::core
