// The one collective that this training needs. sum_by_gloo.cpp and sum_by_store.cpp each implement it.
#pragma once

#include <chrono>
#include <ddlaunch/elastic.hpp>
#include <functional>

#include "model.hpp"

namespace digits {

// Replaces the numbers by their sums over all ranks, bit for bit the same on each. Throws when the round breaks.
using Sum = std::function<void(Numbers&)>;

[[nodiscard]] Sum make_sum(ddlaunch::Round& round, std::chrono::milliseconds timeout);

}  // namespace digits
