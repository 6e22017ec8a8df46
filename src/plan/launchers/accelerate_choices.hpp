// What was typed behind `accelerate launch` and what its configuration file says, as one: what was typed goes first.
//
// Called by plan/launchers/accelerate_line, which then decides how many workers start where. Here
// contradictions are refused, and what is wrong in a section that this launch uses. Reads the file through
// ForeignFacts.
#pragma once

#include <string>
#include <vector>

#include "plan/launchers/accelerate_environment.hpp"
#include "plan/launchers/foreign_line.hpp"

namespace ddl::plan {

constexpr int kAcceleratePort = 29'500;

struct AccelerateRequest {
    AccelerateChoices choices;
    AccelerateWay way;
    std::string rdzv_conf;  // without what the choices have taken over
    std::vector<std::string> notes;
};

[[nodiscard]] Result<AccelerateRequest> gather_accelerate(const ForeignWords& words, const ForeignFacts& facts);

}  // namespace ddl::plan
