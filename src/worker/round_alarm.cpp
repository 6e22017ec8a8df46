#include "worker/round_alarm.hpp"

#include <poll.h>
#include <sys/eventfd.h>

#include <cerrno>
#include <mutex>
#include <system_error>
#include <utility>

namespace ddl::worker {
namespace {

struct CurrentAlarm {
    std::mutex mutex;
    std::shared_ptr<const RoundAlarm> alarm;
};

// The instance is never destroyed, because other threads may connect to the store while the process exits.
CurrentAlarm& current_alarm() {
    static auto* const current = new CurrentAlarm;
    return *current;
}

}  // namespace

RoundAlarm::RoundAlarm(std::string host, std::uint16_t port)
    : host_(std::move(host)), port_(port), fd_(::eventfd(0, EFD_CLOEXEC)) {
    if (!fd_) {
        throw std::system_error(errno, std::generic_category(), "run_elastic: eventfd");
    }
}

void RoundAlarm::set_current(std::shared_ptr<const RoundAlarm> alarm) {
    const std::lock_guard<std::mutex> lock(current_alarm().mutex);
    current_alarm().alarm = std::move(alarm);
}

std::shared_ptr<const RoundAlarm> RoundAlarm::of_store(const std::string& host, std::uint16_t port) {
    const std::lock_guard<std::mutex> lock(current_alarm().mutex);
    const std::shared_ptr<const RoundAlarm>& alarm = current_alarm().alarm;
    return alarm && alarm->host_ == host && alarm->port_ == port ? alarm : nullptr;
}

void RoundAlarm::ring() const {
    ::eventfd_write(fd(), 1);
}

bool RoundAlarm::has_rung() const {
    pollfd entry{fd(), POLLIN, 0};
    return ::poll(&entry, 1, 0) > 0;
}

}  // namespace ddl::worker
