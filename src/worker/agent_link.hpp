// The worker's end of the Unix socket to its agent: one per process, shared by all that has to do with the agent.
//
// run_elastic's watcher thread alone receives; messages are sent from any thread, each whole. With the first hello goes
// the memory that both sides see (wire/progress_page.hpp). Nothing here throws.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "base/result.hpp"
#include "ddlaunch/worker.hpp"
#include "os/fd.hpp"
#include "os/shared_memory.hpp"
#include "wire/progress_page.hpp"
#include "wire/worker_message.hpp"
#include "worker/process_wide.hpp"

namespace ddl::worker {

// A job's only worker may have an agent although it has no rank's variables, and so does not count as launched.
[[nodiscard]] inline bool may_have_agent(const ddlaunch::World& world) {
    return world.launched || world.source == ddlaunch::WorldSource::kDdlaunch;
}

// A new connection to the agent whose socket has this path. None: errno says why, and so does one line on stderr, once
// in a process.
[[nodiscard]] DDL_PROCESS_WIDE os::Fd connect_to_agent(const std::string& path);

class DDL_PROCESS_WIDE AgentLink {
public:
    // The process's connection, made at the first call, and anew when its agent is gone. Null: this process has no
    // agent that listens, because another launcher started it. Lives until the process ends.
    [[nodiscard]] static AgentLink* of_process();

    // One beside that, for a question and its answer. Null as above.
    [[nodiscard]] static std::unique_ptr<AgentLink> connect(const std::string& path);

    // Says who this is, and whether it can outlive a broken round from now on. False when the agent is gone.
    bool hello(const ddlaunch::World& world, bool stays);
    // The same for somebody who doesn't care about rounds: nothing when hello was said before.
    void introduce(const ddlaunch::World& world);

    [[nodiscard]] int fd() const {
        return fd_.get();
    }

    // False when the agent is gone.
    bool send(const wire::WorkerMessage& message) const;

    // Blocks until there is a message, or `wake` (a descriptor) is readable: nullopt. Error: the agent is gone.
    [[nodiscard]] Result<std::optional<wire::WorkerMessage>> receive(int wake);

private:
    AgentLink(std::string path, os::Fd fd, os::SharedMemory memory)
        : path_(std::move(path)), fd_(std::move(fd)), memory_(std::move(memory)) {
    }
    [[nodiscard]] bool leads_to(const std::string& path) const;
    [[nodiscard]] bool say_hello(const ddlaunch::World& world, bool stays);

    std::string path_;
    os::Fd fd_;
    os::SharedMemory memory_;
    wire::WorkerMessageReader reader_;
    std::mutex mutex_;  // for what follows
    bool introduced_ = false;
};

namespace detail {
DDL_PROCESS_WIDE extern std::atomic<wire::ProgressPage*> page;
DDL_PROCESS_WIDE wire::ProgressPage& open_page() noexcept;
}  // namespace detail

// The memory shared with the agent, for the step loop: one load, but for the first call, which connects. Without an
// agent, and in a child made by fork(), memory that nobody reads.
[[nodiscard]] inline wire::ProgressPage& progress_page() noexcept {
    wire::ProgressPage* const page = detail::page.load(std::memory_order_acquire);
    return page != nullptr ? *page : detail::open_page();
}

// A limit in that memory is new or shorter, which the agent has to know: it looks only when one could have been missed.
DDL_PROCESS_WIDE void tell_of_limit(const wire::ProgressPage& page) noexcept;

}  // namespace ddl::worker
