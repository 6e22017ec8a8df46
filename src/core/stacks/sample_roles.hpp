// Tells which part of a training a stack sample or a section belongs to: a step, the data loader, a pipeline, or work
// beside the steps, for which the other ranks may rightly wait.
//
// SampleHistory and the diagnosis call these functions, which do no I/O. Work beside the steps is also recognized by
// the names that a user gives to functions and sections.
#pragma once

#include <cstdint>
#include <set>
#include <string_view>

#include "wire/stack.hpp"

namespace ddl::core {

// kOffStep stands for an evaluation, a save, a warm-up or a compilation.
enum class SampleRole : std::uint8_t { kStep, kOffStep, kLoader, kPipeline };

[[nodiscard]] SampleRole role_of(const wire::Frames& frames);
[[nodiscard]] SampleRole role_of_section(std::string_view name);

// The lines of a Python file that wait for other ranks in a native call, such as work.wait(). Such a call has no frame.
struct WaitingLines {
    std::set<std::int64_t> lines{};
    bool serve_pipeline = false;  // Whether the file sends to single ranks or receives from them.
};
[[nodiscard]] WaitingLines waiting_lines(std::string_view source);

}  // namespace ddl::core
