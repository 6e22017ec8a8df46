// Files that cannot be executed, found by their first bytes; and those that only look so.
#include "plan/program/program_check.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "unit/plan/plan_fixture.hpp"

namespace ddl::plan::testing {
namespace {

using ::testing::HasSubstr;

// An ELF header as far as it matters here.
std::string elf(char type, char machine) {
    std::string bytes(64, '\0');
    bytes.replace(0, 4,
                  "\x7F"
                  "ELF");
    bytes[16] = type;
    bytes[18] = machine;
    return bytes;
}

#if defined(__x86_64__)
constexpr char kOwn = 62;
constexpr char kOther = '\xB7';
#else
constexpr char kOwn = '\xB7';
constexpr char kOther = 62;
#endif

struct Kernel {
    bool refuses = true;
    int asked = 0;
};

std::string flaw(const std::string& first_bytes, Kernel& kernel, const std::string& path = "/usr/bin") {
    HostFacts host = machine({{"/bin/sh", elf_file()},
                              {"/usr/bin/env", elf_file()},
                              {"/etc/passwd", plain_file()},
                              {"/usr/bin/bash", elf_file()}});
    host.refuses_to_execute = [&kernel](const std::string& file) {
        EXPECT_EQ(file, "./x");
        ++kernel.asked;
        return kernel.refuses;
    };
    return why_not_executable(host, "./x", executable_file(first_bytes), path);
}

TEST(ProgramCheck, WhatIsRightIsNotAskedAbout) {
    Kernel kernel;
    for (const std::string& bytes :
         {elf(2, kOwn), elf(3, kOwn), std::string("#!/bin/sh\necho"), std::string("#! /bin/sh -e\n"),
          std::string("#!/bin/sh"), std::string("#!/usr/bin/env python3\n"), std::string("#!/usr/bin/env -S x y\n"),
          std::string("#!/usr/bin/env A=b x\n"), std::string("#!/usr/bin/env\n"), "#!/" + std::string(253, 'x')}) {
        EXPECT_EQ(flaw(bytes, kernel), "") << bytes;
    }
    EXPECT_EQ(kernel.asked, 0) << "it takes a process";
}

TEST(ProgramCheck, NamesTheFlaw) {
    const std::pair<std::string, const char*> table[] = {
        {"#!/no/sh\n", "names \"/no/sh\", which does not exist here"},
        {"#!/etc/passwd\n", "which is not executable"},
        {"#!\n", "no interpreter"},
        {"#!/bin/sh\r\n", "carriage return"},
        {elf(1, kOwn), "an object file"},
        {elf(4, kOwn), "core dump"},
        {elf(2, kOther), "another CPU architecture"},
        {elf(2, kOwn).substr(0, 10), "truncated"},
        {"hello", "neither a binary nor a script"},
        {"", "neither a binary nor a script"},
    };
    for (const auto& [bytes, said] : table) {
        Kernel kernel;
        EXPECT_THAT(flaw(bytes, kernel), HasSubstr(said));
        EXPECT_EQ(kernel.asked, 1);
        kernel.refuses = false;
        EXPECT_EQ(flaw(bytes, kernel), "") << "binfmt_misc may know it";
    }
}

// The kernel starts env without an objection, so it cannot be asked.
TEST(ProgramCheck, EnvLooksInTheWorkersPath) {
    Kernel kernel;
    kernel.refuses = false;
    EXPECT_EQ(flaw("#!/usr/bin/env bash\n", kernel), "");
    EXPECT_EQ(flaw("#!/usr/bin/env bash\n", kernel, ""), "") << "without a PATH there is a usual one";
    EXPECT_THAT(flaw("#!/usr/bin/env bash\n", kernel, "/opt"), HasSubstr("asks for \"bash\", which is not in PATH"));
    EXPECT_THAT(flaw("#!/usr/bin/env bash -e\n", kernel),
                HasSubstr("\"bash -e\", which is not in PATH; to pass arguments"));
    EXPECT_THAT(flaw("#!/usr/bin/env bash\r\n", kernel), HasSubstr("carriage return"));
}

TEST(ProgramCheck, AnotherMachinesFilesAreJudgedThere) {
    HostFacts host = machine();
    host.is_another = true;
    EXPECT_EQ(why_not_executable(host, "./x", executable_file("#!/usr/bin/env nothing\n"), ""), "");
}

TEST(ProgramCheck, AFolderNeedsAMain) {
    const HostFacts host = machine({{"a/__main__.py", plain_file()}, {"b/__main__.pyc", plain_file()}});
    EXPECT_EQ(why_no_package(host, "a"), "");
    EXPECT_EQ(why_no_package(host, "b"), "");
    EXPECT_THAT(why_no_package(host, "c"), HasSubstr("without __main__.py"));
}

}  // namespace
}  // namespace ddl::plan::testing
