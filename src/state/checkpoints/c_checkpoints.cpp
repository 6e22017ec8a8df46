// Implements the checkpoint functions of ddlaunch/state.h. Each C function forwards to ddlaunch::Checkpoints, and
// converts exceptions into status codes.
#include "ddlaunch/state.h"
#include "ddlaunch/state.hpp"
#include "worker/c_calls.hpp"

struct ddl_checkpoints {
    ddlaunch::Checkpoints checkpoints;
};

struct ddl_checkpoint {
    ddlaunch::Checkpoint checkpoint;
};

namespace {

using namespace ddl::worker::c;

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

void ddl_checkpoints_allow_starting_over(ddl_checkpoints* checkpoints) {
    if (checkpoints != nullptr) {
        checkpoints->checkpoints.allow_starting_over();
    }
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

ddl_status ddl_checkpoints_save_shard(ddl_checkpoints* checkpoints, uint64_t step, const ddl_part* parts, size_t count,
                                      char* message, size_t message_size) {
    return with_message(message, message_size, [&] {
        need(checkpoints, "checkpoints");
        checkpoints->checkpoints.save_shard(step, views_of(parts, count));
    });
}

ddl_status ddl_checkpoints_load_shards(ddl_checkpoints* checkpoints, int* shards, int64_t timeout_ms, char* message,
                                       size_t message_size) {
    return with_message(message, message_size, [&] {
        need(shards, "shards");
        *shards = 0;
        need(checkpoints, "checkpoints");
        *shards = checkpoints->checkpoints.load_shards(limit(timeout_ms));
    });
}

ddl_status ddl_checkpoints_read_shard(const ddl_checkpoints* checkpoints, int index, ddl_checkpoint** shard,
                                      char* message, size_t message_size) {
    return with_message(message, message_size, [&] {
        need(shard, "shard");
        *shard = nullptr;
        need(checkpoints, "checkpoints");
        *shard = new ddl_checkpoint{checkpoints->checkpoints.read_shard(index)};
    });
}

uint64_t ddl_checkpoint_step(const ddl_checkpoint* checkpoint) {
    return checkpoint == nullptr ? 0 : checkpoint->checkpoint.step();
}

ddl_part ddl_checkpoint_bytes(const ddl_checkpoint* checkpoint) {
    const std::string_view bytes = checkpoint == nullptr ? std::string_view() : checkpoint->checkpoint.bytes();
    return {bytes.data(), bytes.size()};
}

void ddl_checkpoint_free(ddl_checkpoint* checkpoint) {
    delete checkpoint;
}

}  // extern "C"
