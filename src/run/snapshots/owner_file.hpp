// Shows other jobs that this job owns a training, by touching its owner file every second (state/training/README.md).
//
// Owned by SnapshotService. A helper process does the work, since the disk may hang. It also holds the file's lock, and
// it removes the file when this object or the whole agent is gone.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "run/children/children.hpp"

namespace ddl::run {

class OwnerFile {
public:
    struct Callbacks {
        // The file has vanished while the file `record` stays, so another job has taken this one for dead.
        std::function<void()> on_taken_over;
        std::function<void(const std::string& reason)> on_failure;  // the file cannot be touched
    };

    // `lock` is open on the file at `path`.
    OwnerFile(Children& children, const std::string& path, const std::string& record, const os::Fd& lock,
              Callbacks callbacks);
    OwnerFile(const OwnerFile&) = delete;
    OwnerFile& operator=(const OwnerFile&) = delete;
    ~OwnerFile();  // waits up to a second for the removal

    // Tells other jobs that this one is being stopped, so that they wait for it.
    void announce_end() const;

private:
    void read();

    Callbacks callbacks_;
    Helper helper_;
    std::unique_ptr<net::Watch> watch_;
};

}  // namespace ddl::run
