// When workers wrote last to the files that date their errors, by this machine's clock.
//
// A file's own time will not do: Lustre keeps whole seconds, and a file server has another clock. inotify reports the
// writes of this machine on any file system. Owned by LogPump; it wakes the agent 50 times a second at most.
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

    // The file need not exist yet, but its directory must. It replaces the file that had this `slot`.
    void watch(int slot, const std::string& path);
    // nullopt: no write is known, as where the user's inotify instances have run out.
    [[nodiscard]] std::optional<Duration> age(int slot);

private:
    struct File {
        std::string path;
        int id = -1;  // of its directory's watch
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
