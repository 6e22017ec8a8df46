// Arbitrary bytes as a memory map and as an ELF file: nothing is read beyond what is there.
#include <string>

#include "fuzz_target.hpp"
#include "stacks/elf.hpp"

using namespace ddl;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const std::string bytes(reinterpret_cast<const char*>(data), size);
    for (const stacks::Mapping& mapping : stacks::parse_memory_map(bytes)) {
        fuzz::promise(mapping.path.front() == '/', "a mapping is of a file");
    }
    const auto read = [&bytes](std::uint64_t offset, std::size_t wanted) {
        return offset < bytes.size() ? bytes.substr(offset, wanted) : "";
    };
    static_cast<void>(stacks::address_of_object(read, {0x10000, 0x20000, 0, "/a"}, "_PyRuntime"));
    const stacks::AddressRange zeroed = stacks::zeroed_data_of(read, {0x10000, 0x20000, 0, "/a"});
    fuzz::promise(zeroed.begin <= zeroed.end, "a range does not end before it begins");
    return 0;
}
