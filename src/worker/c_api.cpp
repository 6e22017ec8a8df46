// The C interface: each function is one of the C++ library's, with its exceptions turned into values.
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <new>
#include <optional>
#include <string>
#include <vector>

#include "ddlaunch/ddlaunch.h"
#include "ddlaunch/elastic.hpp"
#include "ddlaunch/report.hpp"
#include "ddlaunch/store.hpp"
#include "ddlaunch/worker.hpp"
#include "worker/c_calls.hpp"
#include "worker/rounds.hpp"

namespace {

using namespace ddl::worker::c;
using ddlaunch::Store;

ddl_status status_of(bool done) {
    return done ? DDL_OK : failed(DDL_FAILED, "cannot reach ddlaunch's agent");
}

constexpr char kNoStore[] = "store is NULL: it was never opened";

template <class Action>
ddl_status on(ddl_store* store, Action&& action) {
    if (store == nullptr) {
        return failed(DDL_INVALID, kNoStore);
    }
    return guarded(std::forward<Action>(action), [store](const char* text) {
        try {
            store->error = text;
        } catch (const std::bad_alloc&) {
            store->error.clear();
        }
    });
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
        return found ? give(*found, value) : failed(DDL_NOT_FOUND, "the store has no such key");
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

ddl_status ddl_round_check(const ddl_round* round) {
    return with_message(nullptr, 0, [&] {
        need(round, "round");
        round->round.check();
    });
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

const char* ddl_last_error(void) {
    return last_error();
}

void ddl_exit_on_error(ddl_status status) {
    if (status != DDL_OK) {
        if (ddlaunch::report_error(last_error())) {  // else it has gone to stderr already
            std::fprintf(stderr, "ddlaunch: %s\n", last_error());
        }
        std::exit(1);
    }
}

ddl_status ddl_exclude_this_node(const char* why) {
    return why == nullptr ? failed(DDL_INVALID, "the argument `why` is NULL")
                          : status_of(ddlaunch::exclude_this_node(why));
}

ddl_status ddl_do_not_retry(const char* why) {
    return why == nullptr ? failed(DDL_INVALID, "the argument `why` is NULL") : status_of(ddlaunch::do_not_retry(why));
}

}  // extern "C"
