#include "state/engine/pacing.hpp"

#include <cmath>

namespace ddl::state {
namespace {

// Returns Young's checkpoint interval, which balances the cost of snapshots against the work that a fault loses. Half a
// fault is added to the count (Jeffreys' prior), so a job without any fault so far expects one after twice its age.
double seconds_by_faults(const PaceFacts& facts) {
    const double between_faults = facts.job_age.count() / (static_cast<double>(facts.faults) + 0.5);
    return std::sqrt(2 * facts.cost.count() * between_faults);
}

}  // namespace

std::chrono::nanoseconds snapshot_interval(const PaceFacts& facts) {
    constexpr double kLongestRetry = 300;
    constexpr double kLongest = 1e6;
    // The shortest interval grows with the job, because every rank sends several requests to the store for each
    // snapshot.
    const double shortest = 1 + 0.001 * facts.world_size;
    const double retry = std::min(std::ldexp(shortest, std::min(facts.failures, 16)), kLongestRetry);
    const double wanted = facts.budget > 0 ? facts.cost.count() / facts.budget : seconds_by_faults(facts);
    const PaceFacts::Seconds interval(std::max({shortest, retry, std::min(wanted, kLongest)}));
    return std::chrono::duration_cast<std::chrono::nanoseconds>(interval);
}

}  // namespace ddl::state
