#include "run/slow_notice.hpp"

#include <unistd.h>

#include <chrono>
#include <system_error>
#include <utility>

#include "os/write_all.hpp"

namespace ddl::run {

SlowNotice::SlowNotice(std::string line) {
    const auto wait_and_write = [](const std::future<void>& is_over, const std::string& text) {
        if (is_over.wait_for(std::chrono::seconds(3)) == std::future_status::timeout) {
            static_cast<void>(os::write_all(STDERR_FILENO, text));
        }
    };
    try {
        thread_ = std::thread(wait_and_write, is_over_.get_future(), std::move(line));
    } catch (const std::system_error&) {
        return;  // No thread could be started, so the notice is not written.
    }
}

SlowNotice::~SlowNotice() {
    is_over_.set_value();
    if (thread_.joinable()) {
        thread_.join();
    }
}

}  // namespace ddl::run
