#include "stacks/elf.hpp"

#include <dlfcn.h>

#include <gmock/gmock.h>

#include <fstream>
#include <iterator>

namespace ddl::stacks {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

std::string contents(const std::string& path) {
    std::ifstream file(path, std::ios::binary);
    return {std::istreambuf_iterator<char>(file), {}};
}

ReadAt reader(const std::string& bytes) {
    return [&bytes](std::uint64_t offset, std::size_t size) {
        return offset < bytes.size() ? bytes.substr(offset, size) : "";
    };
}

TEST(MemoryMap, IsOfExecutableFiles) {
    EXPECT_THAT(parse_memory_map("55d0c8a00000-55d0c8a21000 r--p 00000000 fe:00 18 /usr/bin/train\n"
                                 "55d0c8a21000-55d0c8a41000 r-xp 00021000 fe:00 18 /usr/bin/a program\n"
                                 "7ffd1c5f2000-7ffd1c5f4000 r-xp 00000000 00:00 0  [vdso]\n"
                                 "x-y r-xp 0 0 0 /bad\nr-xp /bad\n1-2\n"),
                ElementsAre(Mapping{0x55d0c8a21000, 0x55d0c8a41000, 0x21000, "/usr/bin/a program", "fe:00", "18"}));
}

TEST(ZeroedData, HoldsOnlyVariablesWithoutAValue) {
    static int without_value;
    static int with_value = 1;
    const Mapping program = parse_memory_map(contents("/proc/self/maps")).at(0);
    const AddressRange data = zeroed_data_of(reader(contents(program.path)), program);
    const auto holds = [&data](const int& variable) {
        return reinterpret_cast<std::uintptr_t>(&variable) - data.begin < data.end - data.begin;
    };
    EXPECT_TRUE(holds(without_value));
    EXPECT_FALSE(holds(with_value));
    EXPECT_EQ(zeroed_data_of(reader("no such file"), program).end, 0U);
}

TEST(Objects, OfALibraryAreWhereTheProcessHasThem) {
    void* const library = ::dlopen("libc.so.6", RTLD_LAZY);
    ASSERT_NE(library, nullptr);
    const auto address = reinterpret_cast<std::uintptr_t>(::dlsym(library, "in6addr_any"));
    for (const Mapping& mapping : parse_memory_map(contents("/proc/self/maps"))) {
        if (mapping.path.find("libc.so") != std::string::npos || mapping.path.find("libc-") != std::string::npos) {
            const std::string file = contents(mapping.path);
            EXPECT_EQ(address_of_object(reader(file), mapping, "in6addr_any"), address);
            EXPECT_EQ(address_of_object(reader(file), mapping, "in6addr_an"), std::nullopt);
            EXPECT_EQ(address_of_object(reader("no such file"), mapping, "in6addr_any"), std::nullopt);
            return;
        }
    }
    FAIL() << "not mapped";
}

}  // namespace
}  // namespace ddl::stacks
