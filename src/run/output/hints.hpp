// What a user can do about a failed worker or a lost node. Pure. The failure report and the result file show the hint.
#pragma once

#include <string>
#include <string_view>

#include "wire/death.hpp"

namespace ddl::run {

// Returns an empty text if nothing is known. `served_store` is MASTER_ADDR:MASTER_PORT if an agent listened there.
[[nodiscard]] std::string hint_for(const wire::Death& death, std::string_view served_store);

// The same for a rank that did not fail first. `first` names the one that did.
[[nodiscard]] std::string hint_for_later(const wire::Death& death, std::string_view first,
                                         std::string_view served_store);

}  // namespace ddl::run
