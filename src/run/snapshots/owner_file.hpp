// Shows other jobs that this job owns a training, by touching its owner file every second (state/training/README.md).
//
// Owned by HeldParts. A helper process does the work, since the disk may hang. It also holds the file's lock, and it
// removes the file when this object or the whole agent is gone.
#pragma once

#include <functional>
#include <string>

#include "run/children/children.hpp"

namespace ddl::run {

class OwnerFile {
public:
    // `lock` is open on the file at `path`. `on_taken_over` runs if the file vanishes while the file `record` stays:
    // another job has then taken this one for dead.
    OwnerFile(Children& children, const std::string& path, const std::string& record, const os::Fd& lock,
              std::function<void()> on_taken_over);
    OwnerFile(const OwnerFile&) = delete;
    OwnerFile& operator=(const OwnerFile&) = delete;
    ~OwnerFile();  // waits up to a second for the removal

    // Tells other jobs that this one is being stopped, so that they wait for it.
    void announce_end() const;

private:
    Helper helper_;
};

}  // namespace ddl::run
