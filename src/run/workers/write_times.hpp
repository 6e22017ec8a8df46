// Records, by this machine's clock, when each worker last wrote to its error file and to its stderr file. These times
// are used to date the workers' errors.
//
// A file's modification time is not good enough: Lustre keeps whole seconds, and a file server has its own clock.
// inotify reports this machine's writes on any file system. LogPump owns this object. It wakes the agent at most 50
// times a second.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "base/time.hpp"
#include "net/timer.hpp"
#include "os/fd.hpp"

namespace ddl::run {

class WriteTimes {
public:
    explicit WriteTimes(net::Loop& loop);

    // Starts watching the file at `path`, in place of any file that had this `slot` before. The file need not exist
    // yet, but its directory must.
    void watch(int slot, const std::string& path);
    // Returns the time since the last write to the file in `slot`. Returns nullopt if no write is known, for example
    // because the user has run out of inotify instances.
    [[nodiscard]] std::optional<Duration> age(int slot);

private:
    struct File {
        std::string path;
        int id = -1;  // The inotify watch descriptor of the file's directory.
        std::optional<Instant> written_at{};
    };

    void begin();
    void listen();
    void read(Instant at);

    net::Loop& loop_;
    os::Fd inotify_;
    std::unique_ptr<net::Watch> watch_;
    net::Timer begin_;
    bool will_begin_ = false;
    net::Timer pause_;
    std::optional<Instant> paused_at_;
    std::map<int, File> files_;
};

}  // namespace ddl::run
