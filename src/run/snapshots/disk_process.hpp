// The process `ddl-snapshots`, which carries out one DiskJob so that the agent never waits for a disk.
//
// Owned by SnapshotService. The callbacks run from the loop, or from read() when the loop has ended. Destroying the
// object kills the process.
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
        std::function<void(const std::string& error)> on_ended;  // the error is empty on success; it may start() again
        OnDiskWarning on_warning;
    };

    DiskProcess(Children& children, Callbacks callbacks);

    [[nodiscard]] Result<void> start(DiskJob job);
    // For DiskJob::Kind::kFree: the agent has closed the parts, so the process is the last one to have them.
    void tell_parts_are_closed() const;
    void kill() const;  // on_ended follows when the process is gone, which takes long on a disk that hangs

    [[nodiscard]] int fd() const {  // call read() when it is readable; -1: no job runs
        return helper_.fd();
    }
    void read();

private:
    void on_message(std::string_view message);

    Callbacks callbacks_;
    HelperProcess helper_;
    std::uint64_t agent_;  // for DiskJob::agent
};

}  // namespace ddl::run
