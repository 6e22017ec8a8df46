#include "state/training/seed.hpp"

#include <string>

#include "wire/seed_notes.hpp"
#include "wire/snapshot_name.hpp"
#include "worker/agent_notes.hpp"

namespace ddl::state {
namespace {

constexpr char kSeedRequestedKey[] = "seed-requested";

}  // namespace

ProcessSeed parse_process_seed(std::string_view text) {
    ProcessSeed seed;
    if (!wire::take_field(text, "", seed.value) || !wire::take_field(text, " ", seed.offset)) {
        return {};
    }
    seed.has_drawn = text == " 1";
    return seed;
}

void request_seed(std::uint64_t generation, const ProcessSeed& own, std::uint64_t stored) {
    worker::put_note(generation, std::string(wire::kSeedBaseKey), std::to_string(stored - own.offset));
    worker::put_note(generation, kSeedRequestedKey, "yes");
}

bool was_seed_requested() {
    return !worker::note_text(kSeedRequestedKey).empty();
}

}  // namespace ddl::state
