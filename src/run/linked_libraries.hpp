// Finds the shared libraries that a program links.
//
// These functions are called before a launch, so they may block on files. They follow the dynamic loader's search
// order, in which `library_path` is the value of LD_LIBRARY_PATH, and never run or load anything. For a program that
// links only the C and C++ runtimes, only the program's own file is read.
#pragma once

#include <string>
#include <vector>

#include "plan/program/mpi_choice.hpp"

namespace ddl::run {

// Returns the libraries that `program` links, directly or indirectly, apart from the runtimes of C, C++ and CUDA.
[[nodiscard]] std::vector<plan::LinkedLibrary> linked_libraries(const std::string& program,
                                                                const std::string& library_path);

// Returns the path at which the dynamic loader would find the library `name`, or an empty string.
[[nodiscard]] std::string find_library(const std::string& name, const std::string& library_path);

// Returns the path at which the dynamic loader would find the library `name` for the ELF file `file`. Returns an empty
// string if `file` does not link that library, directly or indirectly.
[[nodiscard]] std::string linked_library(const std::string& file, const std::string& name,
                                         const std::string& library_path);

// Whether `program`, or a library that it links, contains ddlaunch's library. It reads all of a program that does not.
[[nodiscard]] bool links_worker_library(const std::string& program, const std::string& library_path);

}  // namespace ddl::run
