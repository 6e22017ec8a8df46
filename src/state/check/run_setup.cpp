#include "state/check/run_setup.hpp"

#include <link.h>

#include <algorithm>
#include <array>
#include <map>
#include <ranges>
#include <set>
#include <span>
#include <string>
#include <utility>

#include "state/format/checksum.hpp"
#include "state/memory/cuda_driver.hpp"

namespace ddl::state {
namespace {

// The value of a data_item() has a checksum of the content in this many low bits, and the number of entries above them.
constexpr unsigned kContentBits = 20;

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

SetupItem data_item(std::string_view name, std::uint64_t entries, std::string_view content) {
    return {SetupPart::kGrownData, checksum_of(name),
            entries << kContentBits | checksum_of(content) >> (64 - kContentBits)};
}

RunSetup setup_of_process() {
    RunSetup setup{setup_item(SetupPart::kGpu, "model", model_of_gpu())};
    ::dl_iterate_phdr(add_loaded_object, &setup);
    return setup;
}

// Several items may have one name, as when two packages each have a library `_C.so`. Such a name has changed only if
// each setup has a value that the other lacks.
bool has_changed(SetupPart part, const RunSetup& earlier, const RunSetup& present) {
    using Values = std::set<std::uint64_t>;
    std::map<std::uint64_t, std::pair<Values, Values>> by_name;
    const auto is_of_part = std::views::filter([part](const SetupItem& item) { return item.part == part; });
    for (const SetupItem& item : earlier | is_of_part) {
        by_name[item.name].first.insert(item.value);
    }
    for (const SetupItem& item : present | is_of_part) {
        by_name[item.name].second.insert(item.value);
    }
    return std::ranges::any_of(by_name | std::views::values, [part](const auto& values) {
        const auto& [before, now] = values;
        return !std::ranges::includes(before, now) && !std::ranges::includes(now, before) &&
               (part != SetupPart::kGrownData || *now.rbegin() >> kContentBits >= *before.rbegin() >> kContentBits);
    });
}

SetupPart changed_part(const RunSetup& earlier, const RunSetup& present) {
    using enum SetupPart;
    for (const SetupPart part : {kGrownData, kProgram, kLibraries, kGpu}) {
        if (has_changed(part, earlier, present)) {
            return part;
        }
    }
    return earlier.empty() ? kUnknown : kNone;
}

}  // namespace ddl::state
