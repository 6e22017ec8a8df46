#include "run/workers/nccl_ras.hpp"

#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <cstdint>
#include <cstdlib>
#include <string_view>
#include <utility>

#include "base/text.hpp"
#include "os/unix_socket.hpp"

namespace ddl::run {
namespace {

constexpr std::string_view kQuestion = "verbose status\n";
constexpr std::size_t kLongestAnswer = 64 * 1024;
constexpr std::uint16_t kPort = 28028;

struct Address {
    std::string host = "127.0.0.1";
    std::uint16_t port = kPort;
};

// NCCL_RAS_ADDR is "host:port"; a name other than localhost would have to be looked up, and is left alone.
Address address() {
    Address result;
    const char* const given = std::getenv("NCCL_RAS_ADDR");
    const std::string_view text = given == nullptr ? "" : given;
    const std::size_t colon = text.rfind(':');
    if (colon != std::string_view::npos) {
        const std::string_view host = text.substr(0, colon);
        result.port = static_cast<std::uint16_t>(parse_integer(text.substr(colon + 1)).value_or(kPort));
        result.host = host.empty() || host == "localhost" ? result.host : std::string(host);
    }
    return result;
}

}  // namespace

NcclRas::NcclRas(net::Loop& loop, Duration limit, Done done) : loop_(loop), done_(std::move(done)), timer_(loop) {
    const Address where = address();
    timer_.start(limit, [this] { finish(); });
    connector_ = std::make_unique<net::Connector>(loop, where.host, where.port, limit, [this](net::Connected fd) {
        if (fd) {
            connected(std::move(*fd));
        } else {
            finish();
        }
    });
}

void NcclRas::connected(os::Fd fd) {
    fd_ = std::move(fd);
    if (!os::send_whole(fd_.get(), kQuestion)) {
        finish();
        return;
    }
    watch_ = loop_.watch_readable(fd_.get(), [this] { readable(); });
}

void NcclRas::readable() {
    std::array<char, 4096> bytes{};
    const ssize_t count = ::recv(fd_.get(), bytes.data(), bytes.size(), MSG_DONTWAIT);
    if (count > 0) {
        answer_.append(bytes.data(), static_cast<std::size_t>(count));
    }
    const bool waits = count < 0 && (errno == EAGAIN || errno == EINTR);
    if ((count <= 0 && !waits) || answer_.size() > kLongestAnswer) {
        finish();
    }
}

void NcclRas::finish() {
    timer_.cancel();
    watch_.reset();
    std::vector<std::string> lines;
    for (const std::string_view line : split(answer_, '\n')) {
        if (!trim(line).empty()) {
            lines.emplace_back(line);
        }
    }
    if (const Done done = std::exchange(done_, nullptr)) {
        done(std::move(lines));  // the last thing: this object may be gone
    }
}

}  // namespace ddl::run
