// Builds the hint that tells a user what to do about a failed worker or a lost node. The failure report and the result
// file show the hint. These functions do no I/O.
#pragma once

#include <string>
#include <string_view>

#include "plan/launch_plan.hpp"
#include "wire/death.hpp"

namespace ddl::run {

// The name and the program of the node that writes the report. Other nodes run the same arguments, but may use another
// Python.
struct LocalProgram {
    std::string node{};
    plan::Program program{};
};

// Returns the hint for a failure, or an empty string if there is none. `served_store` is MASTER_ADDR:MASTER_PORT if an
// agent served the store at that address, and empty otherwise.
[[nodiscard]] std::string hint_for(const wire::Death& death, std::string_view served_store,
                                   const LocalProgram& local = {});

// Returns the hint for a rank that failed after another rank. `first` names the rank that failed first.
[[nodiscard]] std::string hint_for_later(const wire::Death& death, std::string_view first,
                                         std::string_view served_store, const LocalProgram& local);

}  // namespace ddl::run
