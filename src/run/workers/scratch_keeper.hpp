// Recreates the agent's socket and its workers' temporary directories if they are removed while the job runs.
//
// systemd-logind empties /dev/shm when a user's last session ends, and cleanup jobs empty /tmp. Workers owns this
// object. It learns of a removal from inotify, so nothing is polled. Without inotify, the files are restored only at
// the start of a round. It never removes or replaces anything.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "net/loop.hpp"
#include "net/timer.hpp"
#include "os/fd.hpp"
#include "run/workers/worker_channel.hpp"

namespace ddl::run {

class ScratchKeeper {
public:
    // Returns the temporary directories that the running workers were given.
    using Directories = std::function<std::vector<std::string>()>;

    ScratchKeeper(net::Loop& loop, WorkerChannel& channel, Directories directories,
                  std::function<void(const std::string&)> warn);

    void restore_socket();  // Recreates the agent's socket if it is missing. Call this before a round's workers start.
    void on_worker_started();

private:
    enum class Scope { kSystemFolders, kAll };

    void on_change();
    void restore(Scope scope);
    void watch(const std::string& path);
    void report(const std::string& path, const Result<bool>& restored);

    net::Loop& loop_;
    WorkerChannel& channel_;
    Directories directories_;
    std::function<void(const std::string&)> warn_;
    net::Timer later_;
    os::Fd inotify_;
    std::unique_ptr<net::Watch> changes_;
    bool told_of_removal_ = false;
    bool told_of_failure_ = false;
};

}  // namespace ddl::run
