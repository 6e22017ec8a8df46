#include "state/engine/finish.hpp"

#include <poll.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <string>

#include "os/unix_socket.hpp"
#include "worker/agent_link.hpp"
#include "worker/deadline.hpp"
#include "worker/exit_handler.hpp"

namespace ddl::state {
namespace {

struct EndReport {
    pid_t process = 0;
    std::string socket;
    std::string request;
};

// The report is sent after all static objects have been destroyed, so the last one is never freed.
std::atomic<const EndReport*> end_report = nullptr;
std::atomic<int> code_of_exit = -1;

// The functions that a library marks as destructors run after the program's exit handlers and static destructors, any
// of which may still save the results.
__attribute__((destructor)) void report_end_of_exit() {
    report_exit(code_of_exit);
}

// Returns the `number` of a kFinish request. Some mounts report no size.
std::uint64_t free_bytes_plus_one(const std::string& directory) {
    struct statvfs disk {};
    return ::statvfs(directory.c_str(), &disk) == 0 && disk.f_blocks > 0 ? disk.f_bavail * disk.f_frsize + 1 : 0;
}

}  // namespace

void finish_at_agent(const AgentParts& agent, std::uint64_t generation, const wire::SnapshotId& last) {
    constexpr int kPauseMilliseconds = 10;
    const std::uint64_t room = free_bytes_plus_one(agent.directory());
    const worker::Deadline deadline(std::chrono::minutes(2));
    while (agent.ask(wire::PartAction::kFinish, wire::to_text(last), -1, room).code == wire::PartAnswer::Code::kBusy &&
           !deadline.passed()) {
        ::poll(nullptr, 0, kPauseMilliseconds);
    }
    const std::string request = wire::encode_part_request({wire::PartAction::kEndedWell, generation});
    delete end_report.exchange(new EndReport{::getpid(), agent.socket(), request});
    [[maybe_unused]] static const bool is_registered =
        worker::call_at_exit([](int code, void* /*unused*/) { code_of_exit = code; });
}

// The process waits for the answer, so that the agent has the report before it sees the worker end.
void report_exit(int code) noexcept {
    constexpr int kAnswerMilliseconds = 10'000;
    const EndReport* const report = end_report;
    if (code != 0 || report == nullptr || report->process != ::getpid()) {
        return;
    }
    const os::Fd agent = worker::connect_to_agent(report->socket);
    if (pollfd answer{agent.get(), POLLIN, 0}; agent && os::send_whole(agent.get(), report->request)) {
        ::poll(&answer, 1, kAnswerMilliseconds);
    }
}

}  // namespace ddl::state
