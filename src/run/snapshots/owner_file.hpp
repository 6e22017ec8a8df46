// Shows other jobs that this job owns a training, by touching its owner file every second (state/training/README.md).
//
// SnapshotService owns this object. A helper process does the touching, because the disk may hang. The helper also
// holds the file's lock, and removes the file when this object is destroyed or the agent dies.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "run/children/children.hpp"
#include "wire/agent_message.hpp"

namespace ddl::run {

class OwnerFile {
public:
    struct Callbacks {
        // Called if the owner file has vanished while the training's record file still exists. That means that another
        // job has presumed this job dead and has taken over the training.
        std::function<void()> on_taken_over;
        std::function<void(const std::string& reason)> on_failure;  // Called if the owner file cannot be touched.
    };

    // `path` is the owner file, and `lock` is an open descriptor of it. `record` is the path of the training's record.
    OwnerFile(Children& children, const std::string& path, const std::string& record, const os::Fd& lock,
              Callbacks callbacks);
    OwnerFile(const OwnerFile&) = delete;
    OwnerFile& operator=(const OwnerFile&) = delete;
    ~OwnerFile();  // Waits up to a second for the helper to remove the file.

    // Notes in the owner file that this job is stopping, so that another job that wants the training waits for it.
    void announce_end() const;
    // Has the helper leave a mark if Ctrl-C or the program's own error has ended the job, so that an edited program may
    // replace the training (docs/reference/trainings.md).
    void on_job_over(const wire::JobOver& over) const;

private:
    void read();

    Callbacks callbacks_;
    Helper helper_;
    std::unique_ptr<net::Watch> watch_;
};

}  // namespace ddl::run
