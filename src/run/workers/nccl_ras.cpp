#include "run/workers/nccl_ras.hpp"

#include <string_view>
#include <utility>

#include "net/address.hpp"
#include "os/host.hpp"

namespace ddl::run {
namespace {

// The service confirms the timeout at once. Its default is 5 s.
constexpr std::string_view kQuestion = "timeout 1\nverbose status\n";
// Without a first byte by then, the process that holds the port is frozen itself.
constexpr auto kFirstByteLimit = std::chrono::seconds(2);
// After its timeout, the service waits up to 5 s more for a peer that it has heard from lately.
constexpr auto kAnswerLimit = std::chrono::milliseconds(6'500);
constexpr std::size_t kLongestAnswer = 64 * 1024;

// NCCL binds the first address that the name has, so it is one of this machine's. A look-up might block.
std::vector<std::string> addresses_of(const std::string& host) {
    if (net::socket_address(host, 0)) {
        return {host};
    }
    if (host == "localhost") {
        return {"127.0.0.1", "::1"};
    }
    std::vector<std::string> addresses = os::interface_addresses();
    addresses.insert(addresses.begin(), "127.0.1.1");  // Debian's for the host's own name
    return addresses;
}

}  // namespace

NcclRas::NcclRas(net::Loop& loop, const core::RasAddress& address, Done done)
    : loop_(loop), done_(std::move(done)), untried_(addresses_of(address.host)), port_(address.port), timer_(loop) {
    timer_.start(kFirstByteLimit, [this] { finish(); });
    connect();
}

void NcclRas::connect() {
    connector_ =
        std::make_unique<net::Connector>(loop_, untried_.back(), port_, kFirstByteLimit, [this](net::Connected fd) {
            untried_.pop_back();
            if (fd) {
                connected(std::move(*fd));
            } else {
                untried_.empty() ? finish() : connect();
            }
        });
}

void NcclRas::connected(os::Fd fd) {
    stream_ = std::make_unique<net::Stream>(
        loop_, std::move(fd), [this](std::string_view bytes) { on_bytes(bytes); }, [this] { finish(); });
    stream_->send(std::string(kQuestion));
}

void NcclRas::on_bytes(std::string_view bytes) {
    if (answer_.empty()) {
        timer_.start(kAnswerLimit, [this] { finish(); });
    }
    if (answer_.append(bytes).size() > kLongestAnswer) {
        finish();
    }
}

void NcclRas::finish() {
    timer_.cancel();
    stream_.reset();
    if (const Done done = std::exchange(done_, nullptr)) {
        done(core::lines_of_ras_answer(answer_));  // the last thing: this object may be gone
    }
}

}  // namespace ddl::run
