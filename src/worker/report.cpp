#include "ddlaunch/report.hpp"

#include <fcntl.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <ctime>
#include <exception>
#include <string>

#include "ddlaunch/worker.hpp"
#include "os/renaming.hpp"
#include "wire/error_report.hpp"
#include "worker/agent_link.hpp"

namespace ddlaunch {
namespace {

constexpr std::time_t kVerdictSeconds = 2;  // for an agent that is busy; it answers within milliseconds

bool write_all(int fd, std::string_view bytes) {
    while (!bytes.empty()) {
        const ssize_t count = ::write(fd, bytes.data(), bytes.size());
        if (count < 0 && errno != EINTR) {
            return false;
        }
        bytes.remove_prefix(static_cast<std::size_t>(count < 0 ? 0 : count));
    }
    return true;
}

// Whole or not at all, where files can be renamed: half a report ends torchrun's agent.
bool replace_file(const std::string& path, const std::string& text) {
    const std::string fresh = path + "." + std::to_string(::getpid());
    const auto write_to = [&text](const std::string& name) {
        const ddl::os::Fd file(::open(name.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644));
        return file && write_all(file.get(), text);
    };
    const bool is_whole = write_to(fresh);
    return (is_whole && ::rename(fresh.c_str(), path.c_str()) == 0) ||
           (!ddl::os::discard_and_probe_rename(fresh) && is_whole && write_to(path));
}

// The agent says it back once it has acted on it, and hangs up on whoever it doesn't know.
bool tell_agent(ddl::wire::VerdictKind kind, std::string_view why) {
    const World world = World::from_environment();
    const char* const path = std::getenv(ddl::wire::kAgentSocketVariable);
    const auto agent =
        ddl::worker::may_have_agent(world) && path != nullptr ? ddl::worker::AgentLink::connect(path) : nullptr;
    const ddl::os::Fd timer(::timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC));
    const itimerspec limit{{}, {kVerdictSeconds, 0}};
    if (!agent || !timer || ::timerfd_settime(timer.get(), 0, &limit, nullptr) != 0 ||
        !agent->send(ddl::wire::WorkerHello{ddl::wire::kWorkerProtocol, world.rank, world.generation, false}) ||
        !agent->send(ddl::wire::Verdict{kind, std::string(why)})) {
        return false;
    }
    const auto answer = agent->receive(timer.get());
    return answer && *answer;
}

bool judge(ddl::wire::VerdictKind kind, std::string_view why) noexcept {
    report_error(why);
    try {
        return tell_agent(kind, why);
    } catch (const std::exception&) {
        return false;
    }
}

}  // namespace

bool report_error(std::string_view message, std::string_view details) noexcept {
    try {
        const char* const path = std::getenv(ddl::wire::kErrorFileVariable);
        if (path != nullptr && *path != '\0' &&
            replace_file(path, ddl::wire::error_report(message, details, std::time(nullptr)))) {
            return true;
        }
        const std::string text = std::string(details) + (details.empty() ? "" : "\n") + std::string(message) + "\n";
        write_all(STDERR_FILENO, text);
    } catch (const std::exception&) {  // no memory left for last words
    }
    return false;
}

bool exclude_this_node(std::string_view why) noexcept {
    return judge(ddl::wire::VerdictKind::kExcludeNode, why);
}

bool do_not_retry(std::string_view why) noexcept {
    return judge(ddl::wire::VerdictKind::kDoNotRetry, why);
}

}  // namespace ddlaunch
