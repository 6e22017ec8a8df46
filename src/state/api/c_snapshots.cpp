// Implements ddlaunch/snapshots.h. Each C function does what its counterpart in snapshots.hpp does, and converts
// exceptions into status codes.
#include "ddlaunch/detail/training.h"
#include "state/api/c_handles.hpp"
#include "state/engine/finish.hpp"

namespace {

using ddl::worker::c::need;
using ddl::worker::c::status_of;

ddlaunch::SnapshotPart part_of(ddl_snapshot_part part) {
    return part == DDL_REPLICATED ? ddlaunch::SnapshotPart::kReplicated : ddlaunch::SnapshotPart::kOwn;
}

template <class View>
std::vector<View> buffers_as(const ddl_buffer* buffers, std::size_t count) {
    std::vector<View> views;
    for (std::size_t i = 0; i < count; ++i) {
        need(buffers, "buffers");
        if (buffers[i].size > 0) {
            need(buffers[i].data, "the data of a buffer");
            views.emplace_back(static_cast<char*>(buffers[i].data), buffers[i].size);
        }
    }
    return views;
}

ddlaunch::SnapshotOptions options_of(const ddl_snapshot_options* given) {
    ddlaunch::SnapshotOptions options;
    if (given != nullptr) {
        options.identity = given->identity != nullptr ? given->identity : "";
        options.stall_budget = given->stall_budget;
        options.disk_interval =
            given->disk_interval_s != 0 ? std::chrono::seconds(given->disk_interval_s) : options.disk_interval;
        options.any_world_size = given->any_world_size != 0;
    }
    return options;
}

}  // namespace

extern "C" {

ddl_snapshots* ddl_world_open_snapshots(const ddl_world* world, const char* directory,
                                        const ddl_snapshot_options* options) {
    ddl_snapshots* opened = nullptr;
    status_of(world, [&] {
        need(directory, "directory");
        opened = new ddl_snapshots{
            ddl::state::OpenTraining::open(ddl::worker::c::world_of(*world), directory, options_of(options))};
    });
    return opened;
}

ddl_snapshots* ddl_round_open_snapshots(ddl_round* round, const char* directory, const ddl_snapshot_options* options) {
    ddl_snapshots* opened = nullptr;
    status_of(round, [&] {
        need(directory, "directory");
        opened = new ddl_snapshots{ddl::state::OpenTraining::open(round->round, directory, options_of(options))};
    });
    return opened;
}

void ddl_snapshots_close(ddl_snapshots* snapshots) {
    delete snapshots;
}

int ddl_snapshots_enabled(const ddl_snapshots* snapshots) {
    return snapshots != nullptr && snapshots->training->engine().enabled() ? 1 : 0;
}

ddl_status ddl_snapshots_resume(ddl_snapshots* snapshots, uint64_t at_least, ddl_snapshot** newest,
                                int64_t timeout_ms) {
    if (newest != nullptr) {
        *newest = nullptr;
    }
    return status_of(snapshots, [&] {
        need(newest, "newest");
        if (auto found = snapshots->training->resume(at_least, ddl::worker::c::limit(timeout_ms))) {
            *newest = new ddl_snapshot{std::move(found)};
        }
    });
}

void ddl_snapshots_mark_loaded(ddl_snapshots* snapshots) {
    if (snapshots != nullptr) {
        snapshots->training->engine().mark_loaded();
    }
}

int ddl_snapshots_due(ddl_snapshots* snapshots, uint64_t step) {
    return snapshots != nullptr && snapshots->training->engine().due(step) ? 1 : 0;
}

ddl_status ddl_snapshots_take(ddl_snapshots* snapshots, uint64_t step, ddl_snapshot_part part,
                              const ddl_buffer* buffers, size_t count) {
    return status_of(snapshots, [&] {
        const auto views = buffers_as<std::string_view>(buffers, count);
        snapshots->training->begin(step);
        snapshots->training->engine().write(part_of(part), views);
        snapshots->training->done();
    });
}

ddl_status ddl_snapshots_take_async(ddl_snapshots* snapshots, uint64_t step, ddl_snapshot_part part,
                                    const ddl_buffer* buffers, size_t count) {
    return status_of(snapshots, [&] {
        const auto views = buffers_as<std::string_view>(buffers, count);
        snapshots->training->begin(step);
        snapshots->training->engine().write_async(part_of(part), views);
        snapshots->training->done();
    });
}

ddl_status ddl_snapshots_wait_copied(ddl_snapshots* snapshots) {
    return status_of(snapshots, [&] { snapshots->training->engine().wait_copied(); });
}

ddl_status ddl_snapshots_begin(ddl_snapshots* snapshots, uint64_t step) {
    return status_of(snapshots, [&] { snapshots->training->begin(step); });
}

int ddl_snapshots_writes(const ddl_snapshots* snapshots, ddl_snapshot_part part) {
    return snapshots != nullptr && snapshots->training->engine().writes(part_of(part)) ? 1 : 0;
}

ddl_status ddl_snapshots_write(ddl_snapshots* snapshots, ddl_snapshot_part part, const ddl_buffer* buffers,
                               size_t count) {
    return status_of(snapshots, [&] {
        snapshots->training->engine().write(part_of(part), buffers_as<std::string_view>(buffers, count));
    });
}

ddl_status ddl_snapshots_write_async(ddl_snapshots* snapshots, ddl_snapshot_part part, const ddl_buffer* buffers,
                                     size_t count) {
    return status_of(snapshots, [&] {
        snapshots->training->engine().write_async(part_of(part), buffers_as<std::string_view>(buffers, count));
    });
}

const char* ddl_snapshots_folder(ddl_snapshots* snapshots, ddl_snapshot_part part) {
    const ddl_status status =
        status_of(snapshots, [&] { snapshots->folder = snapshots->training->engine().folder(part_of(part)); });
    return status == DDL_OK ? snapshots->folder.c_str() : nullptr;
}

ddl_status ddl_snapshots_done(ddl_snapshots* snapshots) {
    return status_of(snapshots, [&] { snapshots->training->done(); });
}

ddl_status ddl_snapshots_abandon(ddl_snapshots* snapshots, const char* reason) {
    return status_of(snapshots, [&] { snapshots->training->engine().abandon(reason != nullptr ? reason : ""); });
}

ddl_status ddl_snapshots_wait(ddl_snapshots* snapshots, int* counts) {
    return status_of(snapshots, [&] {
        const int does_count = snapshots->training->engine().wait() ? 1 : 0;
        if (counts != nullptr) {
            *counts = does_count;
        }
    });
}

ddl_status ddl_snapshots_finish(ddl_snapshots* snapshots) {
    return status_of(snapshots, [&] { snapshots->training->finish(); });
}

void ddl_report_exit(int code) {
    ddl::state::report_exit(code);
}

uint64_t ddl_snapshot_step(const ddl_snapshot* snapshot) {
    return snapshot != nullptr ? snapshot->loaded->step() : 0;
}

int ddl_snapshot_world_size(const ddl_snapshot* snapshot) {
    return snapshot != nullptr ? snapshot->loaded->world_size() : 0;
}

int ddl_snapshot_from_memory(const ddl_snapshot* snapshot) {
    return snapshot != nullptr && snapshot->loaded->from_memory() ? 1 : 0;
}

ddl_part ddl_snapshot_bytes(const ddl_snapshot* snapshot, ddl_snapshot_part part) {
    const std::string_view bytes = snapshot != nullptr ? snapshot->loaded->bytes(part_of(part)) : std::string_view();
    return {bytes.data(), bytes.size()};
}

ddl_status ddl_snapshot_read(const ddl_snapshot* snapshot, ddl_snapshot_part part, size_t offset,
                             const ddl_buffer* buffers, size_t count) {
    return status_of(
        snapshot, [&] { snapshot->loaded->read(part_of(part), offset, buffers_as<ddlaunch::Buffer>(buffers, count)); });
}

const char* ddl_snapshot_folder(ddl_snapshot* snapshot, ddl_snapshot_part part) {
    const ddl_status status = status_of(snapshot, [&] { snapshot->folder = snapshot->loaded->folder(part_of(part)); });
    return status == DDL_OK ? snapshot->folder.c_str() : nullptr;
}

void ddl_snapshot_free(ddl_snapshot* snapshot) {
    delete snapshot;
}

}  // extern "C"
