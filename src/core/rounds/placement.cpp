#include "core/rounds/placement.hpp"

#include <algorithm>
#include <limits>
#include <map>
#include <optional>
#include <tuple>

#include "base/text.hpp"

namespace ddl::core {
namespace {

using Slots = std::vector<std::optional<Candidate>>;

// How many switches two nodes have in common, from the top.
int shared_switches(const std::string& a, const std::string& b) {
    const std::vector<std::string_view> one = split(a, '.');
    const std::vector<std::string_view> other = split(b, '.');
    const auto end = std::mismatch(one.begin(), one.end(), other.begin(), other.end()).first;
    return a.empty() ? 0 : static_cast<int>(end - one.begin());
}

// `first`: the switches above the node that will be the first.
bool comes_before(const Candidate& a, const Candidate& b, const std::string& first) {
    static constexpr int kLast = std::numeric_limits<int>::max();
    const auto near = [&first](const Candidate& c) {
        return std::tuple(!c.owns_endpoint, -shared_switches(c.facts.switches, first), c.facts.switches.empty());
    };
    const bool same_place = a.owns_endpoint == b.owns_endpoint && a.facts.switches == b.facts.switches;
    if (!same_place && near(a) != near(b)) {
        return near(a) < near(b);
    }
    if (a.facts.switches != b.facts.switches) {
        return natural_less(a.facts.switches, b.facts.switches);
    }
    const int place_of_a = a.facts.scheduler_order.value_or(kLast);
    const int place_of_b = b.facts.scheduler_order.value_or(kLast);
    if (place_of_a != place_of_b) {
        return place_of_a < place_of_b;
    }
    if (a.facts.name != b.facts.name) {
        return natural_less(a.facts.name, b.facts.name);
    }
    return a.peer < b.peer;
}

void sort_strangers(std::vector<Candidate>& candidates) {
    const auto owner =
        std::find_if(candidates.begin(), candidates.end(), [](const Candidate& c) { return c.owns_endpoint; });
    const std::string first = owner == candidates.end() ? std::string() : owner->facts.switches;
    std::sort(candidates.begin(), candidates.end(),
              [&first](const Candidate& a, const Candidate& b) { return comes_before(a, b, first); });
}

std::vector<Candidate> filled(Slots slots, std::vector<Candidate> rest) {
    auto next = rest.begin();
    std::vector<Candidate> order;
    for (std::optional<Candidate>& slot : slots) {
        if (slot) {
            order.push_back(std::move(*slot));
        } else if (next != rest.end()) {
            order.push_back(std::move(*next++));
        }
    }
    order.insert(order.end(), std::make_move_iterator(next), std::make_move_iterator(rest.end()));
    return order;
}

std::vector<Candidate> first_order(std::vector<Candidate> candidates) {
    sort_strangers(candidates);
    Slots slots(candidates.size());
    std::vector<Candidate> rest;
    for (Candidate& candidate : candidates) {
        const int asked = candidate.facts.requested_rank.value_or(-1);
        const auto index = static_cast<std::size_t>(asked);
        if (asked >= 0 && index < slots.size() && !slots[index]) {
            slots[index] = std::move(candidate);
        } else {
            rest.push_back(std::move(candidate));
        }
    }
    return filled(std::move(slots), std::move(rest));
}

// How well a newcomer suits a hole. Who comes back to its own place goes before strangers of the right size.
enum class Fit : std::uint8_t { kSameName, kSameWorkers, kAny };

// What a newcomer and its hole must have in common. `depth`: that many switches from the top, too.
std::string key_of(const FormerPlace& place, Fit fit, std::size_t depth) {
    std::string key = fit == Fit::kSameName      ? place.name
                      : fit == Fit::kSameWorkers ? std::to_string(place.workers)
                                                 : "";
    const std::vector<std::string_view> switches = split(place.switches, '.');
    for (std::size_t i = 0; i < std::min(depth, switches.size()); ++i) {
        key.append(" ").append(switches[i]);
    }
    return key;
}

// A coordinator that has taken over knows nothing of the nodes that were lost. Nodes of a switch stood side by side.
std::vector<FormerPlace> with_guessed_places(std::vector<FormerPlace> places) {
    auto known = std::ranges::find_if(places, [](const FormerPlace& place) { return !place.name.empty(); });
    for (auto place = places.begin(); known != places.end() && place != places.end(); ++place) {
        if (place->name.empty()) {
            *place = {"", known->workers, known->switches};
        } else {
            known = place;
        }
    }
    return places;
}

// Moves the newcomers that suit a hole into it; the others stay, in their order.
void fill_holes(Slots& slots, const std::vector<FormerPlace>& former, std::vector<Candidate>& newcomers, Fit fit,
                std::size_t depth = 0) {
    std::map<std::string, std::vector<std::size_t>> holes;  // the first at the back
    for (std::size_t i = slots.size(); i > 0; --i) {
        if (!slots[i - 1]) {
            holes[key_of(former[i - 1], fit, depth)].push_back(i - 1);
        }
    }
    std::erase_if(newcomers, [&](Candidate& newcomer) {
        const wire::NodeFacts& node = newcomer.facts;
        std::vector<std::size_t>& suitable = holes[key_of({node.name, node.workers, node.switches}, fit, depth)];
        if (suitable.empty()) {
            return false;
        }
        slots[suitable.back()] = std::move(newcomer);
        suitable.pop_back();
        return true;
    });
}

std::vector<Candidate> next_order(std::vector<Candidate> candidates, const std::vector<FormerPlace>& former) {
    Slots slots(former.size());
    std::vector<Candidate> newcomers;
    for (Candidate& candidate : candidates) {
        const auto index = static_cast<std::size_t>(candidate.survivor_of);
        if (candidate.survivor_of >= 0 && index < slots.size() && !slots[index]) {
            slots[index] = std::move(candidate);
        } else {
            newcomers.push_back(std::move(candidate));
        }
    }
    sort_strangers(newcomers);
    constexpr std::size_t kMostSwitchLevels = 5;
    fill_holes(slots, former, newcomers, Fit::kSameName);
    for (const Fit fit : {Fit::kSameWorkers, Fit::kAny}) {
        for (std::size_t depth = kMostSwitchLevels + 1; depth > 0 && !newcomers.empty(); --depth) {
            fill_holes(slots, former, newcomers, fit, depth - 1);
        }
    }
    std::erase_if(slots, [](const auto& slot) { return !slot; });
    return filled(std::move(slots), std::move(newcomers));
}

void put_reachable_first(std::vector<Candidate>& order) {
    const auto found = std::find_if(order.begin(), order.end(), [](const Candidate& c) { return c.reachable; });
    if (found != order.end()) {
        std::rotate(order.begin(), found, found + 1);
    }
}

}  // namespace

std::vector<Candidate> place(std::vector<Candidate> candidates, const std::vector<FormerPlace>& former,
                             std::size_t limit) {
    std::vector<Candidate> order = former.empty() ? first_order(std::move(candidates))
                                                  : next_order(std::move(candidates), with_guessed_places(former));
    order.resize(std::min(order.size(), limit));
    put_reachable_first(order);
    return order;
}

std::vector<FormerPlace> places_of(const std::vector<Candidate>& order) {
    std::vector<FormerPlace> places;
    places.reserve(order.size());
    for (const Candidate& node : order) {
        places.push_back({node.facts.name, node.facts.workers, node.facts.switches});
    }
    return places;
}

std::vector<wire::Assignment> assign_ranks(const std::vector<Candidate>& order) {
    int world = 0;
    std::map<std::string, int> role_sizes;
    std::vector<wire::Assignment> assignments;
    for (const Candidate& candidate : order) {
        wire::Assignment& assignment = assignments.emplace_back();
        assignment.group_rank = static_cast<int>(assignments.size()) - 1;
        assignment.group_world_size = static_cast<int>(order.size());
        assignment.base_rank = world;
        assignment.base_role_rank = role_sizes[candidate.facts.role];
        world += candidate.facts.workers;
        role_sizes[candidate.facts.role] += candidate.facts.workers;
    }
    // The oldest process, because the round of a younger one may have broken before it got the state.
    int source = -1;
    for (std::size_t i = 0, oldest = 0; i < order.size(); ++i) {
        if (order[i].kept && (source < 0 || order[i].kept_rounds > order[oldest].kept_rounds)) {
            oldest = i;
            source = assignments[i].base_rank + order[i].kept.value_or(0);
        }
    }
    for (std::size_t i = 0; i < order.size(); ++i) {
        assignments[i].world_size = world;
        assignments[i].role_world_size = role_sizes[order[i].facts.role];
        assignments[i].state_source = source;
    }
    return assignments;
}

}  // namespace ddl::core
