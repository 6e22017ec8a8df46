// Implements ddlaunch/training.h. Each C function forwards to ddlaunch::Training, and converts exceptions into status
// codes.
#include <map>
#include <memory>
#include <optional>

#include "ddlaunch/training.h"
#include "ddlaunch/training.hpp"
#include "state/api/c_dynamic_state.hpp"
#include "state/api/c_handles.hpp"
#include "state/api/state_listing.hpp"

struct ddl_training {
    std::map<std::string, void*> addresses;  // the current address of each tensor, by the tensor's name
    std::optional<ddlaunch::Training> training;
};

namespace {

namespace c = ddl::worker::c;
using ddl::state::refuse_named_state;
using ddlaunch::detail::StateKind;

StateKind state_kind_of(const ddl_named_state& given) {
    switch (given.kind) {
        case DDL_STATE_REPLICATED:
            return StateKind::kReplicated;
        case DDL_STATE_SHARD:
            return StateKind::kShard;
        case DDL_STATE_OWN:
            return StateKind::kOwn;
    }
    refuse_named_state(given.name, "has no valid kind");
}

ddlaunch::NamedState named_state_of(const ddl_named_state& given, ddl_training& training) {
    c::need(given.name, "the name of a tensor");
    c::need(given.type, "the type of a tensor");
    if (const auto list = ddl::state::lister_of_dynamic_state(given)) {
        return {given.name, state_kind_of(given), list};
    }
    if (given.dimensions > DDL_MAX_DIMENSIONS) {
        refuse_named_state(given.name, "has more than DDL_MAX_DIMENSIONS dimensions");
    }
    const auto extents = [&given](const std::uint64_t* first) {
        return ddlaunch::Shape(first, first + given.dimensions);
    };
    training.addresses[given.name] = given.data;
    const auto list = [&training, type = std::string(given.type), shape = extents(given.shape)](
                          const std::string& name, ddlaunch::detail::PieceList& pieces) {
        pieces.add({.name = name, .data = training.addresses.at(name), .type = type, .shape = shape});
    };
    return {given.name, state_kind_of(given), list, extents(given.global_shape), extents(given.offsets)};
}

ddlaunch::TrainingOptions training_options_of(const ddl_training_options* given) {
    ddlaunch::TrainingOptions options;
    if (given != nullptr) {
        options.identity = given->identity != nullptr ? given->identity : "";
        options.stall_budget = given->stall_budget;
        options.disk_interval =
            given->disk_interval_s != 0 ? std::chrono::seconds(given->disk_interval_s) : options.disk_interval;
        options.first_step = given->first_step;
        options.overlap = given->overlap != 0;
        options.keep_world_size = given->keep_world_size != 0;
        options.timeout = given->timeout_ms != 0 ? c::limit(given->timeout_ms) : options.timeout;
    }
    return options;
}

struct EnvironmentsWorld {};

ddlaunch::World place_of(EnvironmentsWorld /*tag*/) {
    return ddlaunch::World::from_environment();
}

ddlaunch::World place_of(const ddl_world& world) {
    return c::world_of(world);
}

ddlaunch::Round& place_of(const ddl_round& round) {
    return round.round;
}

template <class WorldOrRound>
ddl_status open_training(const WorldOrRound* place, const char* directory, const ddl_named_state* state,
                         std::size_t count, const ddl_training_options* options, ddl_training** training) {
    if (training != nullptr) {
        *training = nullptr;
    }
    return c::status_of(place, [&] {
        c::need(directory, "directory");
        c::need(training, "training");
        auto opened = std::make_unique<ddl_training>();
        std::vector<ddlaunch::NamedState> named;
        for (std::size_t index = 0; index < count; ++index) {
            c::need(state, "state");
            named.push_back(named_state_of(state[index], *opened));
        }
        opened->training.emplace(place_of(*place), directory, std::move(named), training_options_of(options));
        *training = opened.release();
    });
}

}  // namespace

extern "C" {

ddl_named_state ddl_replicated(const char* name, void* data, const char* type, uint64_t count) {
    return {name, data, type, DDL_STATE_REPLICATED, 1, {count}, {}, {}};
}

ddl_named_state ddl_shard(const char* name, void* data, const char* type, uint64_t count, uint64_t global_count,
                          uint64_t offset) {
    return {name, data, type, DDL_STATE_SHARD, 1, {count}, {global_count}, {offset}};
}

ddl_named_state ddl_own(const char* name, void* data, const char* type, uint64_t count) {
    return {name, data, type, DDL_STATE_OWN, 1, {count}, {}, {}};
}

ddl_status ddl_open_training(const char* directory, const ddl_named_state* state, size_t count,
                             const ddl_training_options* options, ddl_training** training) {
    const EnvironmentsWorld world;
    return open_training(&world, directory, state, count, options, training);
}

ddl_status ddl_world_open_training(const ddl_world* world, const char* directory, const ddl_named_state* state,
                                   size_t count, const ddl_training_options* options, ddl_training** training) {
    return open_training(world, directory, state, count, options, training);
}

ddl_status ddl_round_open_training(ddl_round* round, const char* directory, const ddl_named_state* state, size_t count,
                                   const ddl_training_options* options, ddl_training** training) {
    return open_training(round, directory, state, count, options, training);
}

void ddl_training_close(ddl_training* training) {
    delete training;
}

uint64_t ddl_training_step(const ddl_training* training) {
    return training != nullptr ? training->training->step() : 0;
}

int ddl_training_resumed(const ddl_training* training) {
    return training != nullptr && training->training->resumed() ? 1 : 0;
}

int ddl_training_finished(const ddl_training* training) {
    return training != nullptr && training->training->finished() ? 1 : 0;
}

ddl_status ddl_training_step_done(ddl_training* training) {
    return c::status_of(training, [&] { training->training->step_done(); });
}

ddl_status ddl_training_observe(ddl_training* training, const char* name, const void* data, size_t bytes) {
    return c::status_of(training, [&] {
        c::need(name, "name");
        if (bytes > 0) {
            c::need(data, "data");
        }
        training->training->observe(name, std::string_view(static_cast<const char*>(data), bytes));
    });
}

ddl_status ddl_training_wait_copied(ddl_training* training) {
    return c::status_of(training, [&] { training->training->wait_copied(); });
}

ddl_status ddl_training_set_data(ddl_training* training, const char* name, void* data) {
    return c::status_of(training, [&] {
        c::need(name, "name");
        const auto address = training->addresses.find(name);
        if (address == training->addresses.end()) {
            refuse_named_state(name, "is not among the named state");
        }
        address->second = data;
    });
}

ddl_status ddl_training_finish(ddl_training* training) {
    return c::status_of(training, [&] { training->training->finish(); });
}

}  // extern "C"
