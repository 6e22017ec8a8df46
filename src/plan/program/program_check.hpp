// What would keep a program from starting, found before anything starts: a worker that cannot be started would be
// started again and again, on several nodes after all had met.
//
// Pure: looks at files through HostFacts::probe. A file that only looks wrong is refused when the kernel says so, too
// (HostFacts::refuses_to_execute): binfmt_misc may know it. Called by choose_program().
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "plan/host_facts.hpp"

namespace ddl::plan {

// `bytes`: the beginning of a file.
[[nodiscard]] bool is_elf(std::string_view bytes);

// Whether that is a file that may be executed.
[[nodiscard]] bool is_program(const HostFacts& host, const std::string& path);

// Of a PATH; empty: the usual ones. An empty entry is the working directory.
[[nodiscard]] std::vector<std::string_view> folders_of_path(std::string_view path);

// The first file of that name in `folders` (a PATH; empty: the usual ones) that may be executed, as execvp would find
// it; "" when there is none.
[[nodiscard]] std::string find_in_path(const HostFacts& host, std::string_view folders, std::string_view name);

// Why the kernel would not execute a file that exists and may be executed; "" if it would. `path`: the workers' PATH,
// in which /usr/bin/env looks for what a script names.
[[nodiscard]] std::string why_not_executable(const HostFacts& host, const std::string& file, const FileFacts& facts,
                                             std::string_view path);

// Python runs a folder by its __main__; "" if there is one.
[[nodiscard]] std::string why_no_package(const HostFacts& host, const std::string& folder);

}  // namespace ddl::plan
