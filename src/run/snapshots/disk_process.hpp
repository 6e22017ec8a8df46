// Runs one DiskJob at a time in the helper process `ddl-snapshots`, so that the agent never waits for a disk.
//
// SnapshotService owns this object. The callbacks run from the event loop, or from read() once the loop has ended.
// Destroying the object kills the process.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "run/children/helper_process.hpp"
#include "run/snapshots/disk_job.hpp"

namespace ddl::run {

class DiskProcess {
public:
    struct Callbacks {
        std::function<void(std::uint64_t bytes_done)> on_progress;
        // Called when the job has ended, with an empty `error` on success. The callback may call start() again.
        std::function<void(const std::string& error)> on_ended;
        OnDiskWarning on_warning;
    };

    DiskProcess(Children& children, Callbacks callbacks);

    [[nodiscard]] Result<void> start(DiskJob job);
    // For DiskJob::Kind::kFree: tells the helper that the agent has closed its descriptors of the parts. The helper
    // then closes the last ones, so that the helper and not the agent waits while the kernel frees the memory.
    void tell_parts_are_closed() const;
    // Kills the helper. on_ended is called when the process is gone, which can take long if the disk hangs.
    void kill() const;

    // Returns the helper's socket, or -1 if no job is running. Call read() when the socket is readable.
    [[nodiscard]] int fd() const {
        return helper_.fd();
    }
    void read();

private:
    void on_message(std::string_view message);

    Callbacks callbacks_;
    HelperProcess helper_;
    std::uint64_t agent_;  // The random id by which this agent recognizes its own claim files (DiskJob::agent).
};

}  // namespace ddl::run
