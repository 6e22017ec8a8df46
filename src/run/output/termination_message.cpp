#include "run/output/termination_message.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <string_view>

#include "base/message_layout.hpp"
#include "base/text.hpp"
#include "base/unicode.hpp"
#include "core/rounds/restart_policy.hpp"
#include "os/fd.hpp"
#include "run/output/report.hpp"

namespace ddl::run {
namespace {

constexpr std::string_view kOurMessage = "ddlaunch: ";

// Makes `text` valid UTF-8 of at most `most` bytes. Platforms pass the message on as JSON or protobuf, whose strings
// must be UTF-8.
void fit_as_utf8(std::string& text, std::size_t most) {
    text = escape_invalid_bytes(text);
    if (text.size() <= most) {
        return;
    }
    std::size_t end = most - 4;
    while (end > 0 && (static_cast<unsigned char>(text[end]) & 0xC0U) == 0x80U) {
        --end;
    }
    text.resize(end);
    text += "...\n";
}

}  // namespace

std::string termination_message(const wire::JobOver& over, int reported) {
    constexpr std::size_t kLongestCause = 700;
    if (over.exit_code == 0) {
        return "";
    }
    std::string cause;
    if (!over.deaths.empty()) {
        cause = std::string(kOurMessage) + printable(core::describe_with_error(over.deaths.front())) + "\n";
        fit_as_utf8(cause, kLongestCause);
    }
    return cause + render({verdict(over, reported)});
}

void write_termination_message(const std::string& path, std::string text) {
    constexpr std::size_t kLongestMessage = 1024;
    // Never create a file in /dev. In Kubernetes, the kubelet has already mounted /dev/termination-log.
    const bool may_create = !text.empty() && !path.starts_with("/dev/");
    const os::Fd file(
        path.empty() ? -1 : ::open(path.c_str(), O_RDWR | O_CLOEXEC | O_NONBLOCK | (may_create ? O_CREAT : 0), 0666));
    std::array<char, kOurMessage.size()> start{};
    if (!file || (::pread(file.get(), start.data(), start.size(), 0) > 0 &&
                  std::string_view(start.data(), start.size()) != kOurMessage)) {
        return;
    }
    fit_as_utf8(text, kLongestMessage);
    if (::ftruncate(file.get(), 0) == 0) {
        [[maybe_unused]] const ssize_t written = ::write(file.get(), text.data(), text.size());
    }
}

}  // namespace ddl::run
