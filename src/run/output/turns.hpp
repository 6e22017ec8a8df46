// Restores the order in which several workers wrote their lines. A "turn" is a run of consecutive writes by one worker.
//
// Channels uses this for the output that it has read in one batch. The kernel reports the order of the writers, but not
// how much each wrote, so a worker's lines are divided evenly among its turns. That is exact if the worker had one
// turn, or wrote the same number of lines in each. This code does no I/O.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace ddl::run {

struct Turn {
    int writer = 0;
    std::string_view text;  // never empty
};

// Splits `texts`, which has each writer's output, into turns in the order given by `writers`. The text of every writer
// that occurs in `writers` is returned completely, and its lines keep their order.
[[nodiscard]] std::vector<Turn> in_turns(const std::vector<int>& writers, const std::map<int, std::string>& texts);

}  // namespace ddl::run
