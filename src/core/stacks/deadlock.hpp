// Finds the rank that made a collective time out, or made other ranks miss their limits. That is the rank that the
// others waited for, which need not be the first to miss a limit.
//
// Passes an ended round's deaths and stacks to awaited_ranks(), and turns the answer into a death. Pure.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "wire/death.hpp"

namespace ddl::core {

// The whole job hung: no rank wrote any more output.
[[nodiscard]] bool fell_silent(const wire::Death& death);

// `deaths`: the first cause first. Returns one of them if the awaited rank has exited or missed a limit, and else a new
// one without the node's name. A mere hint has `undecided`. Returns nothing if the first cause is no failed collective
// and no hang, or if no rank stands out. `others` gets the further awaited ranks. If ranks have only lost a peer, the
// one that runs on outside the collectives may have closed its connections: it has `ran_on`.
[[nodiscard]] std::optional<wire::Death> stuck_rank(const std::vector<wire::Death>& deaths,
                                                    const std::vector<wire::Trace>& traces,
                                                    std::vector<int>* others = nullptr);

[[nodiscard]] inline std::string_view what_the_absent_rank_did(const wire::Death& death) {
    return death.ran_on      ? "was running outside the collectives when other ranks lost their connections"
           : death.undecided ? "may have held up the other ranks"
                             : "was stuck while the other ranks waited for it";
}

}  // namespace ddl::core
