#include "worker/store_connection.hpp"

#include <poll.h>
#include <sys/socket.h>

#include <optional>
#include <utility>

#include "base/concat.hpp"
#include "base/loopback.hpp"
#include "base/text.hpp"
#include "net/socket.hpp"
#include "net/tls.hpp"
#include "wire/first_bytes.hpp"
#include "wire/store_refusal.hpp"
#include "worker/keyboard_interrupt.hpp"
#include "worker/stream.hpp"
#include "worker/tls_keys.hpp"

namespace ddlaunch {

namespace wire = ddl::wire;
using ddl::worker::Deadline;
using ddl::worker::Transfer;

namespace {

using Shape = wire::ReplyParser::Shape;

constexpr Store::Timeout kAbortSlice(250);
constexpr Store::Timeout kSilenceSlice(2000);
// A server stops reading while its replies are not read.
constexpr std::size_t kMaxOwedReplies = 1024;

template <class... Kinds>
bool is_one_of(const wire::Request& request) {
    return (std::holds_alternative<Kinds>(request) || ...);
}

std::optional<Shape> shape_of_reply(const wire::Request& request) {
    namespace op = wire::op;
    if (is_one_of<op::Set, op::Append, op::MultiSet, op::QueuePush>(request)) {
        return std::nullopt;
    }
    return is_one_of<op::Check, op::Wait>(request)       ? Shape::kByte
           : is_one_of<op::Get, op::CompareSet>(request) ? Shape::kBlob
           : is_one_of<op::MultiGet>(request)            ? Shape::kBlobs
           : is_one_of<op::Ping>(request)                ? Shape::kNonce
           : is_one_of<op::QueuePop>(request)            ? Shape::kPopped
           : is_one_of<op::ListKeys>(request)            ? Shape::kKeys
                                                         : Shape::kInteger;
}

bool leaves_host(int socket) {
    const std::string server = ddl::net::peer_address(socket);
    return !ddl::is_loopback(server) && server != ddl::net::own_address(socket);
}

// As many as fit a line; a wait may be for thousands.
std::string some_of(const std::vector<std::string>& keys) {
    constexpr std::size_t kShown = 4;
    std::string text;
    for (std::size_t i = 0; i < keys.size() && i < kShown; ++i) {
        text += (i == 0 ? "" : ", ") + keys[i];
    }
    return keys.size() > kShown ? text + " and " + std::to_string(keys.size() - kShown) + " more" : text;
}

}  // namespace

Store::Connection::Connection(std::string host_name, std::uint16_t port_number, const StoreOptions& wanted)
    : host(std::move(host_name)), port(port_number), options(wanted) {
    try {
        connect();
    } catch (const StoreError&) {
        if (round_is_broken()) {
            throw StoreError(StoreErrc::kConnection, name() + ": the round is broken");
        }
        throw;
    }
}

void Store::Connection::connect() {
    const Deadline end = deadline(std::max(options.connect_timeout, Timeout::zero()));
    std::string key = ddl::worker::store_key();
    for (ddl::worker::Pauses pauses;;) {
        dial(end);
        const bool uses_agents_key = key.empty() && leaves_host(fd.get());
        const std::string chosen = uses_agents_key ? ddl::worker::agent_store_key(host, port, end) : key;
        cipher =
            chosen.empty() ? nullptr : ddl::net::open_tls(wire::Cipher::End::kClient, chosen, ddl::net::kStoreIdentity);
        if (greet(end)) {
            return;
        }
        fd.reset();
        if (!key.empty() && cipher->is_server_plain()) {
            key.clear();
        } else if (!pauses.sleep(end) || end.passed()) {
            throw StoreError(
                StoreErrc::kConnection,
                ddl::concat({name(), ": ", lost, ", at each try for ", std::to_string(options.connect_timeout.count()),
                             " ms; the server is not a store, or it refuses this client; check its log"}));
        }
    }
}

void Store::Connection::dial(const Deadline& end) {
    auto dialled = ddl::worker::dial(host, port, end);
    if (!dialled) {
        throw StoreError(StoreErrc::kTimeout, name() + ": no connection within " +
                                                  std::to_string(options.connect_timeout.count()) +
                                                  " ms: " + dialled.error().message +
                                                  ": is the store running, and are address and port right?");
    }
    fd = std::move(*dialled);
}

ddl::Result<Transfer> Store::Connection::send(std::string_view bytes, const Deadline& end) {
    return cipher ? ddl::worker::send_all(fd.get(), cipher->encrypt(bytes), end)
                  : ddl::worker::send_all(fd.get(), bytes, end);
}

// A harmless question with an empty line in it: a store says in one byte that there is no such key, and whoever speaks
// HTTP, or another protocol of lines, answers at once, too, instead of waiting for more.
bool Store::Connection::greet(const Deadline& end) {
    std::string bytes;
    wire::append_handshake(bytes);
    wire::append_request(bytes, wire::op::Check{{std::string(wire::kGreetingKey)}});
    // In one piece: some servers hang up otherwise. If that fails, the server's reason may still be there to read.
    static_cast<void>(send(bytes, end));
    std::string answer;
    while (answer.empty()) {
        bytes.clear();
        auto got = ddl::worker::receive_some(fd.get(), bytes, end);
        if (!got) {
            lost = got.error().message;
            return false;
        }
        if (*got == Transfer::kTimeout) {
            throw StoreError(StoreErrc::kTimeout, name() + ": connected, but got no answer within " +
                                                      std::to_string(options.connect_timeout.count()) +
                                                      " ms: check that the server at this address is a store");
        }
        if (bytes.starts_with(wire::kStoreRefusal)) {
            throw StoreError(StoreErrc::kConnection,
                             ddl::concat({name(), ": ", ddl::printable(bytes.substr(0, bytes.find('\n')))}));
        }
        if (!cipher) {
            answer = bytes;
        } else if (got = ddl::worker::decrypt(fd.get(), *cipher, bytes, answer, end); !got) {
            if (cipher->is_server_plain() && !ddl::worker::is_store_tls_required()) {
                lost = got.error().message;
                return false;
            }
            throw StoreError(StoreErrc::kConnection,
                             ddl::concat({name(), ": ", got.error().message, "; check the server's log"}));
        }
    }
    const auto first = static_cast<std::uint8_t>(answer.front());
    if (answer.size() != 1 || (first != wire::reply::kReady && first != wire::reply::kNotReady)) {
        throw StoreError(StoreErrc::kProtocol, name() + ": " + wire::describe_no_store(answer));
    }
    return true;
}

void Store::Connection::interrupt() noexcept {
    if (process != ::getpid()) {
        return;  // the socket is the parent's
    }
    const std::lock_guard<std::mutex> lock(closing);
    if (fd) {
        ::shutdown(fd.get(), SHUT_RDWR);
    }
}

bool Store::Connection::seems_lost() {
    const std::lock_guard<std::mutex> lock(closing);
    pollfd entry{fd.get(), POLLRDHUP, 0};
    return !fd || ::poll(&entry, 1, 0) > 0 || round_is_broken();
}

void Store::Connection::close(const std::string& why) {
    const std::lock_guard<std::mutex> lock(closing);
    fd.reset();
    lost = why;
}

std::string Store::Connection::name() const {
    return "store " + ddl::host_and_port(host, port);
}

Deadline Store::Connection::deadline(Timeout timeout) const {
    return Deadline(timeout.count() < 0 ? options.timeout : timeout, alarm ? alarm->fd() : -1);
}

Store::Call::Call(Connection& connection, Timeout timeout, std::string what, std::string_view since)
    : Call(connection, timeout, std::move(what), since, nullptr) {
}

Store::Call::Call(Connection& connection, Timeout timeout, std::string what, std::string_view since,
                  std::function<void()> check_abort)
    : connection_(connection),
      deadline_(connection.deadline(timeout)),
      what_(std::move(what)),
      since_(since),
      check_abort_(std::move(check_abort)) {
    if (connection_.process != ::getpid()) {
        throw StoreError(
            StoreErrc::kInvalid,
            connection_.name() + ": " + what_ +
                ": this connection was made before fork() and belongs to the parent; connect again in the child");
    }
    while (!connection_.turn.take(Deadline(std::min(deadline_.left(), kAbortSlice)))) {
        ddl::worker::throw_if_interrupted();
        if (check_abort_) {
            check_abort_();
        }
        if (deadline_.passed()) {
            throw StoreError(
                StoreErrc::kTimeout,
                connection_.name() + ": " + what_ +
                    ": another thread's call held the connection until the deadline; give each thread its own clone()");
        }
    }
    if (!connection_.fd) {
        const std::string lost = connection_.lost;
        connection_.turn.give_back();  // a constructor that throws has no destructor to do it
        throw StoreError(
            StoreErrc::kConnection,
            connection_.name() + ": " + what_ + ": the connection was lost before (" + lost + "); open a new Store");
    }
}

Store::Call::~Call() {
    for (Connection::Owed& each : connection_.owed) {
        each.use = each.use == Use::kRead ? Use::kSkip : each.use;
    }
    connection_.turn.give_back();
}

Deadline Store::Call::slice() const {
    return connection_.deadline(std::min(deadline_.left(), check_abort_ ? kAbortSlice : kSilenceSlice));
}

bool Store::Call::goes_on() {
    ddl::worker::throw_if_interrupted();
    if (check_abort_) {
        check_abort_();
    }
    connection_.is_hastened = connection_.is_hastened || ddl::worker::hasten_retransmissions(connection_.fd.get());
    return !deadline_.passed();
}

// PyTorch's servers would answer the wait later, among other replies.
void Store::Call::post_cancel() {
    if (is_waiting()) {
        connection_.owed.back().use = Use::kCancelled;
        wire::append_request(connection_.posted, wire::op::CancelWait{});
    }
}

void Store::Call::post(const wire::Request& request) {
    if (connection_.owed.empty() && connection_.replies.unread() > 0) {
        give_up(StoreErrc::kProtocol, "the server had sent more than was asked for");
    }
    post_cancel();
    wire::append_request(connection_.posted, request);
    if (const auto shape = shape_of_reply(request)) {
        const auto* const many = std::get_if<wire::op::MultiGet>(&request);
        connection_.owed.push_back({is_one_of<wire::op::Wait>(request) ? Use::kWait : Use::kRead, *shape,
                                    many != nullptr ? many->keys.size() : 0});
    }
}

void Store::Call::post_and_skip(const wire::Request& request) {
    post(request);
    if (shape_of_reply(request)) {
        connection_.owed.back().use = Use::kSkip;
    }
    if (connection_.owed.size() >= kMaxOwedReplies) {
        settle();
    }
}

void Store::Call::send(const wire::Request& request) {
    post(request);
    flush();
}

void Store::Call::flush() {
    std::string& unsent = connection_.unsent;
    if (std::string text = std::exchange(connection_.posted, {}); !text.empty()) {
        text = connection_.cipher ? connection_.cipher->encrypt(text) : std::move(text);
        unsent = unsent.empty() ? std::move(text) : unsent + text;
    }
    while (!unsent.empty()) {
        std::string_view rest = unsent;
        if (const auto sent = ddl::worker::send_from(connection_.fd.get(), rest, slice()); !sent) {
            connection_lost(sent.error().message);
        }
        std::string(rest).swap(unsent);  // frees a large request
        if (!unsent.empty() && !goes_on()) {
            give_up(StoreErrc::kTimeout, "the server did not read the request before the deadline");
        }
    }
}

void Store::Call::settle() {
    flush();
    if (!skip_unwanted()) {
        give_up(StoreErrc::kTimeout, "no answer from the server before the deadline");
    }
}

bool Store::Call::read_first(wire::Reply& reply) {
    Connection::Owed& first = connection_.owed.front();
    if (!std::exchange(first.is_begun, true)) {
        connection_.replies.expect(first.shape, first.count);
    }
    while (true) {
        auto next = connection_.replies.next();
        if (!next) {
            give_up(StoreErrc::kProtocol, next.error().message);
        }
        if (*next) {
            reply = std::move(**next);
            first.is_begun = false;
            return true;
        }
        std::string bytes;
        const auto got = ddl::worker::receive_some(connection_.fd.get(), connection_.cipher.get(), bytes, slice());
        if (!got) {
            connection_lost(got.error().message);
        }
        if (*got == Transfer::kTimeout && !goes_on()) {
            return false;
        }
        if (*got == Transfer::kDone && std::exchange(connection_.is_hastened, false)) {
            ddl::worker::restore_retransmissions(connection_.fd.get());
        }
        connection_.replies.feed(bytes);
    }
}

bool Store::Call::skip_unwanted() {
    auto& owed = connection_.owed;
    while (!owed.empty() && (owed.front().use == Use::kSkip || owed.front().use == Use::kCancelled)) {
        wire::Reply reply;
        if (!read_first(reply)) {
            return false;
        }
        if (Connection::Owed& first = owed.front(); first.use == Use::kCancelled) {
            const std::uint8_t value = std::get<wire::reply::Byte>(reply).value;
            if (value == wire::reply::kStopWaiting && !std::exchange(first.is_released, true)) {
                continue;
            }
            if (value != wire::reply::kWaitCancelled) {
                give_up(StoreErrc::kProtocol, "the server did not confirm that a wait was cancelled");
            }
            was_released_ = first.is_released;
        }
        owed.pop_front();
    }
    return true;
}

bool Store::Call::try_receive(Shape shape, std::size_t count, wire::Reply& reply) {
    flush();
    if (!skip_unwanted()) {
        return false;
    }
    auto& owed = connection_.owed;
    if (owed.empty() || owed.front().shape != shape || owed.front().count != count) {
        give_up(StoreErrc::kProtocol, "no such reply is due");
    }
    if (!read_first(reply)) {
        return false;
    }
    owed.pop_front();
    return true;
}

wire::Reply Store::Call::receive(Shape shape, std::size_t count) {
    wire::Reply reply;
    if (!try_receive(shape, count, reply)) {
        give_up(StoreErrc::kTimeout, "no answer from the server before the deadline");
    }
    return reply;
}

void Store::Call::ping() {
    const auto nonce = static_cast<std::uint32_t>(::getpid());
    send(wire::op::Ping{nonce});
    if (std::get<wire::reply::Nonce>(receive(Shape::kNonce)).value != nonce) {
        give_up(StoreErrc::kProtocol, "the server's answer to a ping is not what was sent");
    }
}

std::int64_t Store::Call::integer() {
    return std::get<wire::reply::Integer>(receive(Shape::kInteger)).value;
}

std::uint8_t Store::Call::byte() {
    return std::get<wire::reply::Byte>(receive(Shape::kByte)).value;
}

std::string Store::Call::blob() {
    return std::get<wire::reply::Blob>(receive(Shape::kBlob)).value.copy();
}

std::vector<std::string> Store::Call::blobs(std::size_t count) {
    const wire::Reply reply = receive(Shape::kBlobs, count);
    std::vector<std::string> values;
    values.reserve(count);
    for (const wire::SharedBytes& value : std::get<wire::reply::Blobs>(reply).values) {
        values.push_back(value.copy());
    }
    return values;
}

wire::reply::Popped Store::Call::popped() {
    return std::get<wire::reply::Popped>(receive(Shape::kPopped));
}

std::vector<std::string> Store::Call::key_list() {
    return std::get<wire::reply::Keys>(receive(Shape::kKeys)).keys;
}

void Store::Call::wait(std::vector<std::string> keys) {
    const std::string text = some_of(keys);
    if (!try_wait(std::move(keys))) {
        throw StoreError(StoreErrc::kTimeout,
                         connection_.name() + ": " + what_ + ": not all of these keys were set in time: " + text);
    }
}

bool Store::Call::try_wait(std::vector<std::string> keys) {
    post(wire::op::Wait{std::move(keys)});
    return await();
}

bool Store::Call::await(Timeout limit) {
    wait_deadline_ = connection_.deadline(limit);
    return await();
}

bool Store::Call::await() {
    flush();
    const Deadline for_replies = std::exchange(deadline_, wait_deadline_);
    wire::Reply reply;
    const bool answered = try_receive(Shape::kByte, 0, reply);
    deadline_ = for_replies;
    allow_for_replies();  // what was waited for must not be taken and then lost
    if (answered && std::get<wire::reply::Byte>(reply).value != wire::reply::kStopWaiting) {
        give_up(StoreErrc::kProtocol, "the server sent an invalid reply to a wait");
    }
    return answered || cancel_wait();
}

void Store::Call::allow_for_replies() {
    if (deadline_.left() < kResyncLimit) {
        deadline_ = connection_.deadline(kResyncLimit);
    }
}

bool Store::Call::cancel_wait() {
    post_cancel();
    flush();
    return skip_unwanted() && was_released_;
}

void Store::Call::give_up(StoreErrc code, const std::string& why) {
    if (code != StoreErrc::kTimeout || closes_on_timeout_) {
        connection_.close(what_ + ": " + why);
    }
    throw StoreError(code, connection_.name() + ": " + what_ + ": " + why);
}

void Store::Call::connection_lost(const std::string& why) {
    if (connection_.round_is_broken()) {
        give_up(StoreErrc::kConnection, "the round is broken");
    }
    if (since_.empty()) {
        give_up(StoreErrc::kConnection, why);
    }
    give_up(StoreErrc::kUnsupported,
            why + ": perhaps because a server of PyTorch before " + std::string(since_) + " doesn't know this request");
}

}  // namespace ddlaunch
