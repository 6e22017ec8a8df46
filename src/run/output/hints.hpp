// What a user can do about a failed worker or a lost node. Pure. The failure report and the result file show the hint.
#pragma once

#include <string>
#include <string_view>

#include "plan/launch_plan.hpp"
#include "wire/death.hpp"

namespace ddl::run {

// What the node that writes the report runs. Other nodes get the same arguments, but may have another Python.
struct LocalProgram {
    std::string node{};
    plan::Program program{};
};

// Returns an empty text if nothing is known. `served_store` is MASTER_ADDR:MASTER_PORT if an agent listened there.
[[nodiscard]] std::string hint_for(const wire::Death& death, std::string_view served_store,
                                   const LocalProgram& local = {});

// The same for a rank that did not fail first. `first` names the one that did.
[[nodiscard]] std::string hint_for_later(const wire::Death& death, std::string_view first,
                                         std::string_view served_store, const LocalProgram& local);

}  // namespace ddl::run
