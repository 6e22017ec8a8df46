// ddlaunch::Group: which ranks of the world form a communicator, and as which rank this process takes part in it.
//
// Used by <ddlaunch/gloo.hpp> and <ddlaunch/nccl.hpp>. A group is the whole world, or the ranks that share a colour,
// ordered by (key, world rank). The colours come from a function that all ranks can compute, which costs nothing, or
// are told over the store. Then one rank combines them, and each other rank reads only its own group, in three round
// trips whatever the world's size.
//
// Blocks only where colours are told, at most the timeout; errors are StoreError, std::invalid_argument for options
// that contradict themselves. No thread, and no state afterwards.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <functional>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include <ddlaunch/export.hpp>
#include <ddlaunch/store.hpp>
#include <ddlaunch/worker.hpp>

namespace ddlaunch {

struct Colour {
    int colour = 0;  // the ranks of one colour form a group; kNoColour takes part in none
    int key = 0;     // orders the ranks within the group; equal keys: by world rank

    static constexpr int kNoColour = -1;
};

// At most one of the two may be given; none of them means the whole world.
struct Colouring {
    std::optional<Colour> own;             // told to the others over the store
    std::function<Colour(int rank)> rule;  // the same on all ranks, for each rank of the world
};

struct Group {
    std::string name;          // "tensor", or "tensor/1" for the group of colour 1
    std::vector<int> members;  // world ranks, in the order of the group's ranks
    int rank = 0;              // this process's place in `members`; -1: it has no colour

    [[nodiscard]] int size() const {
        return static_cast<int>(members.size());
    }
};

// Groups of the grid that most hybrid jobs use: consecutive ranks are one row of `columns` ranks; a column is made of
// the ranks at the same place of each row.
[[nodiscard]] inline std::function<Colour(int)> rows_of(int columns) {
    return [columns](int rank) {
        return Colour{rank / columns, rank % columns};
    };
}
[[nodiscard]] inline std::function<Colour(int)> columns_of(int columns) {
    return [columns](int rank) {
        return Colour{rank % columns, rank / columns};
    };
}

namespace detail {

// Keys of one communicator of one round. Launchers other than ddlaunch may serve the same store to the next round.
// But torchrun counts restarts for each node by itself, so that count is left out where rank 0 serves a new store.
inline Store round_space(const Store& store, const World& world, const std::string& library, const std::string& name) {
    const bool is_new_store = world.source == WorldSource::kTorchrun && !world.store_is_served;
    return store.prefixed(library + "/" + name + "/" + std::to_string(world.generation) + "." +
                          std::to_string(is_new_store ? 0 : world.restart_count));
}

// A list of ranks has a space after each; of any other text in it, nothing is believed.
inline std::vector<int> listed_ranks(const std::string& list) {
    std::vector<int> listed;
    int rank = -1;
    for (const char letter : list) {
        if (letter >= '0' && letter <= '9' && rank < 100'000'000) {
            rank = (rank < 0 ? 0 : rank * 10) + (letter - '0');
        } else if (rank >= 0) {
            listed.push_back(std::exchange(rank, -1));
        }
    }
    return listed;
}

// The ranks of `members` that are not on the list.
inline std::vector<int> not_listed(const std::string& list, const std::vector<int>& members) {
    std::vector<int> listed = listed_ranks(list);
    std::sort(listed.begin(), listed.end());
    std::vector<int> missing;
    for (const int member : members) {
        if (!std::binary_search(listed.begin(), listed.end(), member)) {
            missing.push_back(member);
        }
    }
    return missing;
}

// "3", "2, 3 and 5", "0, 1, 2 and 253 more".
inline std::string rank_text(const std::vector<int>& ranks, std::size_t most = 16) {
    std::string text;
    const std::size_t shown = ranks.size() > most ? most : ranks.size();
    for (std::size_t i = 0; i < shown; ++i) {
        const bool last = i + 1 == ranks.size();
        text += (i == 0 ? "" : last ? " and " : ", ") + std::to_string(ranks[i]);
    }
    return shown == ranks.size() ? text : text + " and " + std::to_string(ranks.size() - shown) + " more";
}

inline std::string colour_text(const Colour& colour) {
    return std::to_string(colour.colour) + " " + std::to_string(colour.key);
}

inline Colour read_colour(int rank, const std::string& text) {
    const std::size_t space = text.find(' ');
    try {
        if (space != std::string::npos) {
            return Colour{std::stoi(text.substr(0, space)), std::stoi(text.substr(space + 1))};
        }
    } catch (const std::logic_error&) {  // falls through to the same complaint
    }
    throw StoreError(StoreErrc::kProtocol,
                     "colour of rank " + std::to_string(rank) + ": expected a colour and a key, but found: " + text);
}

inline void sort_by_key(std::vector<int>& ranks, const std::vector<Colour>& colours) {
    const auto place = [&colours](int rank) {
        return std::pair(colours[static_cast<std::size_t>(rank)].key, rank);
    };
    std::sort(ranks.begin(), ranks.end(), [&place](int a, int b) { return place(a) < place(b); });
}

inline Group group_of(const World& world, const std::string& name, const std::vector<Colour>& colours) {
    const Colour own = colours.at(static_cast<std::size_t>(world.rank));
    Group group{name + "/" + std::to_string(own.colour), {}, -1};
    if (own.colour == Colour::kNoColour) {
        return group;
    }
    for (int rank = 0; rank < world.world_size; ++rank) {
        if (colours[static_cast<std::size_t>(rank)].colour == own.colour) {
            group.members.push_back(rank);
        }
    }
    sort_by_key(group.members, colours);
    const auto place = std::find(group.members.begin(), group.members.end(), world.rank);
    group.rank = static_cast<int>(place - group.members.begin());
    return group;
}

[[nodiscard]] DDLAUNCH_API DDLAUNCH_VECTORS Group split_by_colour(const World& world, const Store& store,
                                                                  const std::string& name, const Colour& own,
                                                                  std::chrono::milliseconds timeout);

}  // namespace detail

// The group of this process. `store` is the key space of the communicator; nullptr will do where nothing is told over
// it. With Colouring::own every rank of the world has to call it, also one without colour; it may be repeated
// with the same colours. Other colours need another key space.
[[nodiscard]] inline Group find_group(const World& world, const Store* store, const std::string& name,
                                      const Colouring& colouring, std::chrono::milliseconds timeout) {
    if (colouring.own && colouring.rule) {
        throw std::invalid_argument("group " + name + ": give a colour or a rule, not both");
    }
    if (!colouring.own && !colouring.rule) {
        Group group{name, {}, world.rank};
        for (int rank = 0; rank < world.world_size; ++rank) {
            group.members.push_back(rank);
        }
        return group;
    }
    if (colouring.own && world.world_size > 1) {
        if (store == nullptr) {
            throw std::invalid_argument("group " + name + ": splitting by colour needs a store, and there is none");
        }
        return detail::split_by_colour(world, *store, name, *colouring.own, timeout);
    }
    std::vector<Colour> colours;
    for (int rank = 0; rank < world.world_size; ++rank) {
        colours.push_back(colouring.rule ? colouring.rule(rank) : *colouring.own);
    }
    return detail::group_of(world, name, colours);
}

}  // namespace ddlaunch
