#include "state/check/run_setup.hpp"

#include <link.h>

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <span>
#include <string>
#include <utility>

#include "state/format/checksum.hpp"
#include "state/memory/cuda_driver.hpp"

namespace ddl::state {
namespace {

// Identifies a loaded object by the sizes of its segments and by its ELF notes, which include the build id. It reads
// only memory, because the file may have been replaced since it was loaded.
int add_loaded_object(dl_phdr_info* object, std::size_t /*size*/, void* setup) {
    std::string_view name = object->dlpi_name;
    name.remove_prefix(name.rfind('/') + 1);
    std::string content;
    for (const ElfW(Phdr) & segment : std::span(object->dlpi_phdr, object->dlpi_phnum)) {
        content += std::to_string(segment.p_memsz) + " ";
        const auto holds_it = [&segment](const ElfW(Phdr) & other) {
            return other.p_type == PT_LOAD && other.p_vaddr <= segment.p_vaddr &&
                   segment.p_vaddr + segment.p_memsz <= other.p_vaddr + other.p_memsz;
        };
        if (segment.p_type == PT_NOTE &&
            std::ranges::any_of(std::span(object->dlpi_phdr, object->dlpi_phnum), holds_it)) {
            // NOLINTNEXTLINE(performance-no-int-to-ptr): the loader gives addresses as numbers
            content.append(reinterpret_cast<const char*>(object->dlpi_addr + segment.p_vaddr), segment.p_memsz);
        }
    }
    // The kernel's own object differs between hosts, and computes nothing.
    if (!name.starts_with("linux-vdso")) {
        const SetupPart part = name.empty() ? SetupPart::kProgram : SetupPart::kLibraries;
        static_cast<RunSetup*>(setup)->push_back(setup_item(part, name.substr(0, name.find(".so")), content));
    }
    return 0;
}

std::string model_of_gpu() {
    const CudaDriver* const driver = CudaDriver::find();
    std::array<char, 256> name{};
    if (int device = 0; driver != nullptr && driver->get_name != nullptr && driver->get_current_device(&device) == 0) {
        driver->get_name(name.data(), name.size() - 1, device);
    }
    return name.data();
}

}  // namespace

SetupItem setup_item(SetupPart part, std::string_view name, std::string_view value) {
    return {part, checksum_of(name), checksum_of(value)};
}

RunSetup setup_of_process() {
    RunSetup setup{setup_item(SetupPart::kGpu, "model", model_of_gpu())};
    ::dl_iterate_phdr(add_loaded_object, &setup);
    return setup;
}

// Several items may have one name, as when two packages each have a library `_C.so`. Such a name has changed only if
// each setup has a value that the other lacks.
SetupPart changed_part(const RunSetup& earlier, const RunSetup& present) {
    using Values = std::set<std::uint64_t>;
    std::map<std::pair<SetupPart, std::uint64_t>, std::pair<Values, Values>> by_name;
    for (const SetupItem& item : earlier) {
        by_name[{item.part, item.name}].first.insert(item.value);
    }
    for (const SetupItem& item : present) {
        by_name[{item.part, item.name}].second.insert(item.value);
    }
    SetupPart changed = earlier.empty() ? SetupPart::kUnknown : SetupPart::kNone;
    for (const auto& [name, values] : by_name) {
        const auto& [before, now] = values;
        if (!std::ranges::includes(before, now) && !std::ranges::includes(now, before)) {
            changed = std::max(changed, name.first);
        }
    }
    return changed;
}

}  // namespace ddl::state
