#include "worker/nccl/result_watch.hpp"

#include <sys/socket.h>
#include <sys/un.h>

#include <algorithm>
#include <atomic>
#include <optional>
#include <string_view>

#include "ddlaunch/detail/foreign_nccl.h"
#include "worker/agent_link.hpp"
#include "worker/descriptors.hpp"

namespace ddl::worker {
namespace {

struct WatchedResults {
    std::mutex mutex;
    ResultChecks checks;
    std::optional<std::uint64_t> generation;
    std::atomic<bool> has_communicator_of_round{false};
};

// The instance is never destroyed, because a communicator's thread may still be running while the process exits.
WatchedResults& watched_results() {
    static auto* const instance = new WatchedResults;
    return *instance;
}

thread_local bool trains = false;

// Whether `fd` belongs to an NCCL communicator. From NCCL 2.19 on, each communicator's proxy has an abstract Unix
// socket whose name contains "tmp/nccl-socket-" (see src/misc/ipcsocket.cc in NCCL).
bool is_nccl_socket(int fd) {
    sockaddr_un address{};
    socklen_t size = sizeof address;
    return ::getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size) == 0 && address.sun_family == AF_UNIX &&
           std::string_view(address.sun_path, sizeof address.sun_path).find("tmp/nccl-socket-") == 1;
}

}  // namespace

ResultWatch::ResultWatch() : lock_(watched_results().mutex) {
    WatchedResults& watched = watched_results();
    if (watched.generation && progress_page().says_broken(*watched.generation)) {
        watched.checks.on_round_broken();
    }
}

ResultChecks* ResultWatch::operator->() const {
    return &watched_results().checks;
}

void ResultWatch::begin_round(std::uint64_t generation) {
    add_training_thread();
    WatchedResults& watched = watched_results();
    const std::lock_guard<std::mutex> lock(watched.mutex);
    watched.checks.on_new_round();
    watched.generation = generation;
}

void ResultWatch::add_training_thread() {
    trains = true;
}

bool ResultWatch::is_training_thread() {
    return trains;
}

bool ResultWatch::finds_foreign_communicator() {
    return !watched_results().has_communicator_of_round && std::ranges::any_of(open_descriptors(), is_nccl_socket);
}

void ResultWatch::note_communicator_of_round() {
    watched_results().has_communicator_of_round = true;
}

}  // namespace ddl::worker

extern "C" {

void ddl_foreign_nccl_launched(uint64_t count) {
    ddl::worker::ResultWatch()->on_foreign_launches(count);
}

void ddl_foreign_nccl_aborted(void) {
    ddl::worker::ResultWatch()->on_abort();
}

void ddl_foreign_nccl_results_used(void) {
    ddl::worker::ResultWatch()->on_update();
}

void ddl_foreign_nccl_state_at_risk(const char* remedy) {
    ddl::worker::ResultWatch()->on_risk(remedy != nullptr ? remedy : ddl::worker::kCheckBeforeUpdates);
}

int ddl_foreign_nccl_round_broken(void) {
    return ddl::worker::ResultWatch()->is_round_broken() ? 1 : 0;
}

}  // extern "C"
