#include "run/hangs/nccl_ras.hpp"

#include <algorithm>
#include <iterator>
#include <string_view>
#include <utility>

#include "base/text.hpp"
#include "net/address.hpp"
#include "os/bounded_read.hpp"
#include "os/host.hpp"
#include "os/procfs.hpp"
#include "plan/host_facts.hpp"

namespace ddl::run {
namespace {

// The service confirms the timeout at once. Its default is 5 s.
constexpr std::string_view kQuestion = "timeout 1\nverbose status\n";
// Without a first byte by then, the process that holds the port is frozen itself.
constexpr auto kFirstByteLimit = std::chrono::seconds(2);
// After its timeout, the service waits up to 5 s more for a peer that it has heard from lately.
constexpr auto kAnswerLimit = std::chrono::milliseconds(6'500);
// NCCL writes about 560 bytes for each rank of each communicator. This limit only guards against a stranger at the
// port.
constexpr std::size_t kLongestAnswer = std::size_t{256} << 20U;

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

// A communicator's proxy listens at such a socket.
bool has_nccl_communicator(pid_t pid) {
    return os::has_unix_socket(pid, "nccl-socket-");
}

core::RasAddress ras_address_of(pid_t pid) {
    const std::string block = os::bounded_read(pid, os::settled_environment).value_or("");
    const std::vector<std::string_view> variables = split(block, '\0');
    const std::vector<std::string> environment =
        block.empty() ? os::environment() : std::vector<std::string>(variables.begin(), variables.end());
    return core::parse_ras_address(plan::lookup(environment, "NCCL_RAS_ADDR").value);
}

NcclRas::NcclRas(net::Loop& loop, const core::RasAddress& address, Format format, Done done)
    : loop_(loop),
      format_(format),
      done_(std::move(done)),
      untried_(addresses_of(address.host)),
      port_(address.port),
      timer_(loop) {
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
        loop_, std::move(fd), [this](std::string_view bytes) { on_bytes(bytes); }, [this] { finish(true); });
    stream_->send(std::string(format_ == Format::kJson ? "set format json\n" : kQuestion));
}

void NcclRas::on_bytes(std::string_view bytes) {
    if (std::exchange(received_, received_ + bytes.size()) == 0) {
        timer_.start(kAnswerLimit, [this] { finish(); });
        if (format_ == Format::kJson) {
            if (!bytes.starts_with("OK")) {
                finish();
                return;
            }
            stream_->send(std::string(kQuestion));
        }
    }
    // The lines are split off as they arrive, so that a long answer does not hold up the event loop at its end.
    const std::size_t line_end = bytes.rfind('\n') + 1;
    if (line_end > 0) {
        std::ranges::move(core::lines_of_ras_answer(open_line_.append(bytes.substr(0, line_end))),
                          std::back_inserter(lines_));
        open_line_.clear();
    }
    open_line_.append(bytes.substr(line_end));
    if (received_ > kLongestAnswer) {
        finish();
    }
}

// A part of the JSON would give wrong counts, but a part of the text still helps the reader.
void NcclRas::finish(bool is_whole) {
    std::ranges::move(core::lines_of_ras_answer(open_line_), std::back_inserter(lines_));
    lines_.resize(is_whole || format_ == Format::kText ? lines_.size() : 0);
    timer_.cancel();
    stream_.reset();
    if (const Done done = std::exchange(done_, nullptr)) {
        done(std::move(lines_));  // the last thing: this object may be gone
    }
}

}  // namespace ddl::run
