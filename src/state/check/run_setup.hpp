// Describes what a run computes with, apart from its state: the program's files, its libraries, its GPU and its data.
//
// Steps that differ after a resume prove a loss of state only if all of that is unchanged. So ResumeCheck notes the
// setup with each snapshot. Only setup_of_process() does I/O.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "wire/fields.hpp"

namespace ddl::state {

// The part of a setup that has changed. A greater value takes precedence. Notes store the numbers.
// kGrownData changes only by growing. changed_part() ignores kDataSample, since other data may be lost state.
enum class SetupPart : std::uint8_t { kNone, kUnknown, kGpu, kLibraries, kProgram, kGrownData, kDataSample };

// One file, argument list, variable or library, as checksums of its name and of its content.
struct SetupItem {
    SetupPart part = SetupPart::kNone;
    std::uint64_t name = 0;
    std::uint64_t value = 0;
};
DDL_FIELDS(SetupItem, part, name, value)

using RunSetup = std::vector<SetupItem>;

[[nodiscard]] SetupItem setup_item(SetupPart part, std::string_view name, std::string_view value);
// Returns an item of kGrownData. It has changed if it has another `content` than before, and no fewer entries.
[[nodiscard]] SetupItem data_item(std::string_view name, std::uint64_t entries, std::string_view content = {});
// Returns the shared libraries that this process has loaded, and the model of the calling thread's GPU.
[[nodiscard]] RunSetup setup_of_process();
// Returns kUnknown if `earlier` is empty. An item that only one setup has is no change, since a run may load a library
// or read a file that another run does not need.
[[nodiscard]] SetupPart changed_part(const RunSetup& earlier, const RunSetup& present);
[[nodiscard]] bool has_changed(SetupPart part, const RunSetup& earlier, const RunSetup& present);

}  // namespace ddl::state
