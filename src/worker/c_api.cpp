// The C interface: each function is one of the C++ library's, with its exceptions turned into values.
#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <exception>
#include <memory>
#include <new>
#include <optional>
#include <string>
#include <vector>

#include "ddlaunch/ddlaunch.h"
#include "ddlaunch/elastic.hpp"
#include "ddlaunch/report.hpp"
#include "ddlaunch/state.h"
#include "ddlaunch/state.hpp"
#include "ddlaunch/store.hpp"
#include "ddlaunch/worker.hpp"
#include "worker/rounds.hpp"

struct ddl_store {
    ddlaunch::Store store;
    std::string error;
};

struct ddl_round {
    ddlaunch::Round& round;
    ddl_world world;
    std::optional<ddl_store> store;
    ddl::wire::Raised raised;
};

namespace {

using ddlaunch::Store;
using ddlaunch::StoreErrc;
using ddlaunch::StoreError;

ddl_status status_of(StoreErrc code) {
    switch (code) {
        case StoreErrc::kTimeout:
            return DDL_TIMEOUT;
        case StoreErrc::kConnection:
            return DDL_CONNECTION;
        case StoreErrc::kProtocol:
            return DDL_PROTOCOL;
        case StoreErrc::kInvalid:
            return DDL_INVALID;
        case StoreErrc::kUnsupported:
            return DDL_UNSUPPORTED;
    }
    return DDL_FAILED;
}

ddl_status status_of(bool done) {
    return done ? DDL_OK : DDL_FAILED;
}

void put(const char* text, char* message, std::size_t size) {
    if (message != nullptr && size > 0) {
        const std::size_t length = std::min(std::strlen(text), size - 1);
        std::memcpy(message, text, length);
        message[length] = '\0';
    }
}

// What `action` throws, as a status; `tell` gets the text.
template <class Action, class Tell>
ddl_status guarded(Action&& action, Tell&& tell) {
    try {
        return action();
    } catch (const StoreError& error) {
        tell(error.what());
        return status_of(error.code());
    } catch (const ddlaunch::EnvironmentError& error) {
        tell(error.what());
        return DDL_ENVIRONMENT;
    } catch (const std::logic_error& error) {
        tell(error.what());
        return DDL_INVALID;
    } catch (const std::bad_alloc&) {
        tell("no memory");
        return DDL_NO_MEMORY;
    } catch (const std::exception& error) {
        tell(error.what());
        return DDL_FAILED;
    }
}

// Throws what guarded() turns into DDL_INVALID. ("Pointer": also one to a function.)
template <class Pointer>
void need(Pointer argument, const char* name) {
    if (argument == nullptr) {
        throw StoreError(StoreErrc::kInvalid, std::string(name) + " is NULL");
    }
}

constexpr char kNoStore[] = "store is NULL: it was never opened";

template <class Action>
ddl_status on(ddl_store* store, Action&& action) {
    if (store == nullptr) {
        return DDL_INVALID;  // ddl_store_error(NULL) has the text
    }
    return guarded(std::forward<Action>(action), [store](const char* text) {
        try {
            store->error = text;
        } catch (const std::bad_alloc&) {
            store->error.clear();
        }
    });
}

Store::Timeout limit(std::int64_t milliseconds) {
    return milliseconds < 0 ? Store::kDefault : Store::Timeout(milliseconds);
}

ddl_status give(const std::string& value, ddl_bytes* bytes) {
    bytes->data = static_cast<char*>(std::malloc(value.size() + 1));
    if (bytes->data == nullptr) {
        return DDL_NO_MEMORY;
    }
    std::memcpy(bytes->data, value.c_str(), value.size() + 1);
    bytes->size = value.size();
    return DDL_OK;
}

ddl_world world_of(const ddlaunch::World& world) {
    ddl_world result{};
    result.rank = world.rank;
    result.world_size = world.world_size;
    result.local_rank = world.local_rank;
    result.local_world_size = world.local_world_size;
    result.node = world.node;
    result.nodes = world.nodes;
    result.generation = world.generation;
    result.restart_count = world.restart_count;
    result.max_restarts = world.max_restarts;
    result.state_source = world.state_source;
    result.launched = world.launched ? 1 : 0;
    result.source = static_cast<ddl_source>(world.source);
    result.store_is_served = world.store_is_served ? 1 : 0;
    result.master_derived = world.master_derived ? 1 : 0;
    result.master_port = world.master_port;
    put(world.master_addr.c_str(), result.master_addr, sizeof result.master_addr);
    put(world.job_id.c_str(), result.job_id, sizeof result.job_id);
    return result;
}

// As much of it as connecting and checkpoints need.
ddlaunch::World world_of(const ddl_world& world) {
    ddlaunch::World result;
    result.rank = world.rank;
    result.world_size = world.world_size;
    result.local_rank = world.local_rank;
    result.local_world_size = world.local_world_size;
    result.node = world.node;
    result.nodes = world.nodes;
    result.generation = world.generation;
    result.launched = world.launched != 0;
    result.source = static_cast<ddlaunch::WorldSource>(world.source);
    result.store_is_served = world.store_is_served != 0;
    result.master_derived = world.master_derived != 0;
    result.master_addr = world.master_addr;
    result.master_port = world.master_port;
    result.job_id = world.job_id;
    return result;
}

ddlaunch::StoreOptions options_for(std::int64_t timeout_ms) {
    ddlaunch::StoreOptions options;
    if (timeout_ms >= 0) {
        options.connect_timeout = Store::Timeout(timeout_ms);
    }
    return options;
}

// The numbers of ddlaunch.h are those of the C++ enumeration.
static_assert(static_cast<int>(ddlaunch::WorldSource::kSlurm) == DDL_SOURCE_SLURM &&
              static_cast<int>(ddlaunch::WorldSource::kEnvironment) == DDL_SOURCE_ENVIRONMENT);

}  // namespace

extern "C" {

const char* ddl_version(void) {
    return ddlaunch::version();
}

ddl_status ddl_world_from_environment(ddl_world* world, char* message, size_t message_size) {
    return guarded(
        [&] {
            need(world, "world");
            *world = world_of(ddlaunch::World::from_environment());
            return DDL_OK;
        },
        [&](const char* text) { put(text, message, message_size); });
}

void ddl_bytes_free(ddl_bytes* bytes) {
    if (bytes != nullptr) {
        std::free(bytes->data);
        *bytes = {};
    }
}

// ---- the store --------------------------------------------------------------------------------------------------

ddl_store* ddl_world_connect_store(const ddl_world* world, int64_t timeout_ms, char* message, size_t message_size) {
    ddl_store* opened = nullptr;
    guarded(
        [&] {
            need(world, "world");
            opened = new ddl_store{world_of(*world).connect_store(options_for(timeout_ms)), {}};
            return DDL_OK;
        },
        [&](const char* text) { put(text, message, message_size); });
    return opened;
}

ddl_store* ddl_store_open(const char* host, uint16_t port, int64_t timeout_ms, char* message, size_t message_size) {
    ddl_store* opened = nullptr;
    guarded(
        [&] {
            need(host, "host");
            opened = new ddl_store{Store(host, port, options_for(timeout_ms)), {}};
            return DDL_OK;
        },
        [&](const char* text) { put(text, message, message_size); });
    return opened;
}

ddl_store* ddl_store_prefixed(const ddl_store* store, const char* prefix) {
    try {
        need(store, "store");
        need(prefix, "prefix");
        return new ddl_store{store->store.prefixed(prefix), {}};
    } catch (const std::exception&) {
        return nullptr;
    }
}

void ddl_store_close(ddl_store* store) {
    delete store;
}

const char* ddl_store_error(const ddl_store* store) {
    return store == nullptr ? kNoStore : store->error.c_str();
}

ddl_status ddl_store_set(ddl_store* store, const char* key, const void* value, size_t size, int64_t timeout_ms) {
    return on(store, [&] {
        need(key, "key");
        if (size > 0) {
            need(value, "value");
        }
        store->store.set(key, {static_cast<const char*>(value), size}, limit(timeout_ms));
        return DDL_OK;
    });
}

ddl_status ddl_store_get(ddl_store* store, const char* key, ddl_bytes* value, int64_t timeout_ms) {
    return on(store, [&] {
        need(value, "value");
        *value = {};
        need(key, "key");
        return give(store->store.get(key, limit(timeout_ms)), value);
    });
}

ddl_status ddl_store_try_get(ddl_store* store, const char* key, ddl_bytes* value, int64_t timeout_ms) {
    return on(store, [&] {
        need(value, "value");
        *value = {};
        need(key, "key");
        const std::optional<std::string> found = store->store.try_get(key, limit(timeout_ms));
        return found ? give(*found, value) : DDL_NOT_FOUND;
    });
}

ddl_status ddl_store_add(ddl_store* store, const char* key, int64_t delta, int64_t* sum, int64_t timeout_ms) {
    return on(store, [&] {
        need(key, "key");
        const std::int64_t result = store->store.add(key, delta, limit(timeout_ms));
        if (sum != nullptr) {
            *sum = result;
        }
        return DDL_OK;
    });
}

ddl_status ddl_store_wait(ddl_store* store, const char* const* keys, size_t count, int64_t timeout_ms) {
    return on(store, [&] {
        for (std::size_t i = 0; i < count; ++i) {
            need(keys, "keys");
            need(keys[i], "one of the keys");
        }
        store->store.wait({keys, keys + count}, limit(timeout_ms));
        return DDL_OK;
    });
}

ddl_status ddl_store_delete(ddl_store* store, const char* key, int* existed, int64_t timeout_ms) {
    return on(store, [&] {
        need(key, "key");
        const bool there = store->store.delete_key(key, limit(timeout_ms));
        if (existed != nullptr) {
            *existed = there ? 1 : 0;
        }
        return DDL_OK;
    });
}

ddl_status ddl_store_barrier_of_rank(ddl_store* store, const char* key, int rank, int world_size, int64_t timeout_ms) {
    return on(store, [&] {
        need(key, "key");
        store->store.barrier(key, rank, world_size, limit(timeout_ms));
        return DDL_OK;
    });
}

ddl_status ddl_store_barrier(ddl_store* store, const char* key, int64_t world_size, int64_t timeout_ms) {
    return on(store, [&] {
        need(key, "key");
        store->store.barrier(key, world_size, limit(timeout_ms));
        return DDL_OK;
    });
}

// ---- run_elastic ------------------------------------------------------------------------------------------------

ddl_status ddl_run_elastic(ddl_train train, void* context, char* message, size_t message_size) {
    return guarded(
        [&] {
            need(train, "train");
            ddlaunch::run_elastic([&](ddlaunch::Round& entered) {
                ddl_round round{entered, world_of(entered.world()), std::nullopt, {}};
                if (train(&round, context) != 0) {
                    throw ddl::worker::TrainFailed(std::move(round.raised));
                }
            });
            return DDL_OK;
        },
        [&](const char* text) { put(text, message, message_size); });
}

int ddl_round_failed(ddl_round* round, const char* why, int own) {
    guarded(
        [&] {
            need(round, "round");
            round->raised = {why == nullptr ? "" : why, own != 0};
            return DDL_OK;
        },
        [](const char* /*text*/) {});
    return 1;
}

const ddl_world* ddl_round_world(const ddl_round* round) {
    return round == nullptr ? nullptr : &round->world;
}

ddl_store* ddl_round_store(ddl_round* round, int64_t timeout_ms, char* message, size_t message_size) {
    guarded(
        [&] {
            need(round, "round");
            if (!round->store) {
                round->store.emplace(ddl_store{round->round.store(options_for(timeout_ms)), {}});
            }
            return DDL_OK;
        },
        [&](const char* text) { put(text, message, message_size); });
    return round != nullptr && round->store ? &*round->store : nullptr;
}

int ddl_round_broken(const ddl_round* round) {
    return round == nullptr || round->round.broken() ? 1 : 0;
}

ddl_status ddl_round_on_broken(ddl_round* round, ddl_abort abort, void* context) {
    return guarded(
        [&] {
            need(round, "round");
            need(abort, "abort");
            round->round.on_broken([abort, context] { abort(context); });
            return DDL_OK;
        },
        [](const char* /*text*/) {});
}

void ddl_round_checkpoint_written(ddl_round* round) {
    if (round != nullptr) {
        round->round.checkpoint_written();
    }
}

ddl_status ddl_report_error(const char* message, const char* details) {
    return status_of(ddlaunch::report_error(message == nullptr ? "" : message, details == nullptr ? "" : details));
}

ddl_status ddl_exclude_this_node(const char* why) {
    return why == nullptr ? DDL_INVALID : status_of(ddlaunch::exclude_this_node(why));
}

ddl_status ddl_do_not_retry(const char* why) {
    return why == nullptr ? DDL_INVALID : status_of(ddlaunch::do_not_retry(why));
}

}  // extern "C"

// ---- checkpoints ------------------------------------------------------------------------------------------------

struct ddl_checkpoints {
    ddlaunch::Checkpoints checkpoints;
};

struct ddl_checkpoint {
    ddlaunch::Checkpoint checkpoint;
};

namespace {

template <class Action>
ddl_status with_message(char* message, std::size_t message_size, Action&& action) {
    return guarded(
        [&] {
            action();
            return DDL_OK;
        },
        [&](const char* text) { put(text, message, message_size); });
}

std::vector<std::string_view> views_of(const ddl_part* parts, std::size_t count) {
    std::vector<std::string_view> views;
    for (std::size_t i = 0; i < count; ++i) {
        need(parts, "parts");
        if (parts[i].size > 0) {
            need(parts[i].data, "the data of a part");
            views.emplace_back(static_cast<const char*>(parts[i].data), parts[i].size);
        }
    }
    return views;
}

}  // namespace

extern "C" {

ddl_checkpoints* ddl_round_open_checkpoints(ddl_round* round, const char* directory, int files, char* message,
                                            size_t message_size) {
    ddl_checkpoints* opened = nullptr;
    with_message(message, message_size, [&] {
        need(round, "round");
        need(directory, "directory");
        opened = new ddl_checkpoints{{round->round, directory, files}};
    });
    return opened;
}

ddl_checkpoints* ddl_world_open_checkpoints(const ddl_world* world, const char* directory, int files, char* message,
                                            size_t message_size) {
    ddl_checkpoints* opened = nullptr;
    with_message(message, message_size, [&] {
        need(world, "world");
        need(directory, "directory");
        opened = new ddl_checkpoints{{world_of(*world), directory, files}};
    });
    return opened;
}

void ddl_checkpoints_close(ddl_checkpoints* checkpoints) {
    delete checkpoints;
}

ddl_status ddl_checkpoints_load(ddl_checkpoints* checkpoints, ddl_checkpoint** newest, int64_t timeout_ms,
                                char* message, size_t message_size) {
    return with_message(message, message_size, [&] {
        need(newest, "newest");
        *newest = nullptr;
        need(checkpoints, "checkpoints");
        if (const auto found = checkpoints->checkpoints.load(limit(timeout_ms))) {
            *newest = new ddl_checkpoint{*found};
        }
    });
}

ddl_status ddl_checkpoints_save(ddl_checkpoints* checkpoints, uint64_t step, const ddl_part* parts, size_t count,
                                char* message, size_t message_size) {
    return with_message(message, message_size, [&] {
        need(checkpoints, "checkpoints");
        checkpoints->checkpoints.save(step, views_of(parts, count));
    });
}

ddl_status ddl_checkpoints_keep(ddl_checkpoints* checkpoints, uint64_t step, const ddl_part* parts, size_t count,
                                char* message, size_t message_size) {
    return with_message(message, message_size, [&] {
        need(checkpoints, "checkpoints");
        checkpoints->checkpoints.keep(step, views_of(parts, count));
    });
}

uint64_t ddl_checkpoint_step(const ddl_checkpoint* checkpoint) {
    return checkpoint == nullptr ? 0 : checkpoint->checkpoint.step();
}

ddl_part ddl_checkpoint_bytes(const ddl_checkpoint* checkpoint) {
    const std::string_view bytes = checkpoint == nullptr ? std::string_view() : checkpoint->checkpoint.bytes();
    return {bytes.data(), bytes.size()};
}

int ddl_checkpoint_from_memory(const ddl_checkpoint* checkpoint) {
    return checkpoint != nullptr && checkpoint->checkpoint.from_memory() ? 1 : 0;
}

void ddl_checkpoint_free(ddl_checkpoint* checkpoint) {
    delete checkpoint;
}

}  // extern "C"
