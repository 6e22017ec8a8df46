// The connection behind Store objects, and one call's turn on it.
//
// Owned by the Store, its copies and its views together. A Call takes the connection's turn, sends requests and
// receives their replies. Replies that a call leaves behind are skipped by the next one, so a wait can be left at any
// moment without costing the connection. Throws StoreError.
//
// The server's cost is per write, not per request. The library's protocols therefore post() several requests, which
// leave together when the first reply is asked for.
#pragma once

#include <unistd.h>

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "ddlaunch/store.hpp"
#include "os/fd.hpp"
#include "wire/cipher.hpp"
#include "wire/tcpstore.hpp"
#include "worker/deadline.hpp"
#include "worker/round_alarm.hpp"
#include "worker/stream.hpp"

// Members of Store's private classes are exported with it unless they have this mark.
#define DDL_INTERNAL __attribute__((visibility("hidden")))

namespace ddlaunch {

// Whose turn it is on a connection. A thread that asks while it has the turn times out, which a std::timed_mutex does
// not promise.
class Turn {
public:
    // False if the holder kept it until the end.
    [[nodiscard]] bool take(const ddl::worker::Deadline& deadline) {
        std::unique_lock<std::mutex> lock(mutex_);
        if (!given_back_.wait_until(lock, deadline.end(), [this] { return !taken_; })) {
            return false;
        }
        taken_ = true;
        return true;
    }
    void give_back() {
        {
            const std::lock_guard<std::mutex> lock(mutex_);
            taken_ = false;
        }
        given_back_.notify_one();
    }

private:
    std::mutex mutex_;
    std::condition_variable given_back_;
    bool taken_ = false;
};

struct Store::Connection {
    // Dials, and shakes hands.
    Connection(std::string host, std::uint16_t port, const StoreOptions& options);

    [[nodiscard]] std::string name() const;  // "store h0:29500"
    [[nodiscard]] ddl::worker::Deadline deadline(Timeout timeout) const;

    const std::string host;
    const std::uint16_t port;
    const StoreOptions options;
    const pid_t process = ::getpid();
    const std::shared_ptr<const ddl::worker::RoundAlarm> alarm = ddl::worker::RoundAlarm::of_store(host, port);

    [[nodiscard]] bool round_is_broken() const {
        return alarm && alarm->has_rung();
    }

    // From any thread: whoever waits on the connection finds it lost.
    void interrupt() noexcept;
    // From any thread. Sends nothing and does not block.
    [[nodiscard]] DDL_INTERNAL bool seems_lost();
    void close(const std::string& why);
    void connect();
    void dial(const ddl::worker::Deadline& end);
    // Is it a store? Throws if it is something else. False: dial again; `lost` then says why.
    [[nodiscard]] bool greet(const ddl::worker::Deadline& end);
    [[nodiscard]] ddl::Result<ddl::worker::Transfer> send(std::string_view bytes, const ddl::worker::Deadline& end);

    // A reply that has not been read.
    struct Owed {
        // kCancelled: the confirmation of a cancelled wait, which the wait's own reply may precede.
        enum class Use : std::uint8_t { kRead, kSkip, kWait, kCancelled };

        Use use;
        ddl::wire::ReplyParser::Shape shape;
        std::size_t count = 0;
        bool is_begun = false;     // the parser has a part of it
        bool is_released = false;  // kCancelled: the wait's own reply has come
    };

    Turn turn;
    // Everything below belongs to who has the turn; to close `fd`, closing must be held, too.
    std::mutex closing;
    ddl::os::Fd fd;
    std::unique_ptr<ddl::wire::Cipher> cipher;  // null: the connection is plain
    std::string posted;                         // requests that wait for the next write
    std::string unsent;                         // what an aborted call has left of a write, encrypted
    std::deque<Owed> owed;
    bool is_hastened = false;  // see hasten_retransmissions()
    ddl::wire::ReplyParser replies;
    std::string lost;                           // why there is no connection any more
    std::set<std::string> unfinished_barriers;  // where this caller has been counted, and has given up waiting
    std::map<std::string, std::uint64_t> passed_barriers;  // how often, by rank and name
};

class Store::Call {
public:
    // `what` names the call in messages: "add(step)". `since` is the release whose servers know it, if that matters.
    Call(Connection& connection, Timeout timeout, std::string what, std::string_view since = {});

    // `check_abort` is called four times a second while the call blocks. It ends the call by throwing, and the
    // connection stays usable.
    DDL_INTERNAL Call(Connection& connection, Timeout timeout, std::string what, std::string_view since,
                      std::function<void()> check_abort);
    DDL_INTERNAL ~Call();
    Call(const Call&) = delete;
    Call& operator=(const Call&) = delete;

    // Queues a request whose keys are wire keys. Its reply, if it has one, is read in order with the functions below.
    // A wait that has not been answered is cancelled first. What is still queued leaves with the next call's requests.
    DDL_INTERNAL void post(const ddl::wire::Request& request);
    // The same for a request whose reply is of no interest. Blocks once many such replies are due.
    DDL_INTERNAL void post_and_skip(const ddl::wire::Request& request);
    DDL_INTERNAL void flush();
    void send(const ddl::wire::Request& request);  // post() and flush()
    // Flushes, and reads the replies that are to be skipped. A connection that is closed without that may be reset.
    DDL_INTERNAL void settle();

    void ping();
    [[nodiscard]] std::int64_t integer();
    [[nodiscard]] std::uint8_t byte();
    [[nodiscard]] std::string blob();
    [[nodiscard]] std::vector<std::string> blobs(std::size_t count);
    [[nodiscard]] ddl::wire::reply::Popped popped();
    [[nodiscard]] std::vector<std::string> key_list();

    // Blocks until all keys exist; throws kTimeout naming them. A release that crosses the deadline counts. The rest of
    // the call's work then has kResyncLimit at least.
    void wait(std::vector<std::string> keys);
    [[nodiscard]] bool try_wait(std::vector<std::string> keys);  // false instead of kTimeout
    // The second half of try_wait(), after post(op::Wait) and after the replies before it have been read.
    [[nodiscard]] DDL_INTERNAL bool await();
    [[nodiscard]] DDL_INTERNAL bool await(Timeout limit);  // the replies keep the call's own limit

    // Until the next wait, replies may take kResyncLimit: a deadline that is meant for the wait costs no connection.
    void allow_for_replies();
    // For requests whose outcome does not matter: a missed deadline throws, but leaves the connection open.
    DDL_INTERNAL void spare_connection() {
        closes_on_timeout_ = false;
    }
    [[nodiscard]] DDL_INTERNAL bool is_waiting() const {
        return !connection_.owed.empty() && connection_.owed.back().use == Use::kWait;
    }
    [[nodiscard]] DDL_INTERNAL const ddl::worker::Deadline& deadline() const {
        return deadline_;
    }

private:
    using Shape = ddl::wire::ReplyParser::Shape;
    using Use = Connection::Owed::Use;

    // Until the deadline, or until the next look at check_abort_ or at TCP.
    [[nodiscard]] DDL_INTERNAL ddl::worker::Deadline slice() const;
    // After a slice without progress. False at the deadline.
    [[nodiscard]] DDL_INTERNAL bool goes_on();
    // The first owed reply, which stays in the list. False if the deadline passed first.
    [[nodiscard]] DDL_INTERNAL bool read_first(ddl::wire::Reply& reply);
    [[nodiscard]] DDL_INTERNAL bool skip_unwanted();
    DDL_INTERNAL void post_cancel();
    [[nodiscard]] ddl::wire::Reply receive(Shape shape, std::size_t count = 0);
    // False if the deadline passed first; nothing is lost then.
    [[nodiscard]] bool try_receive(Shape shape, std::size_t count, ddl::wire::Reply& reply);
    // Ends a wait that missed its deadline; true if the release was already under way.
    [[nodiscard]] bool cancel_wait();

    [[noreturn]] void give_up(StoreErrc code, const std::string& why);
    [[noreturn]] void connection_lost(const std::string& why);

    Connection& connection_;
    ddl::worker::Deadline deadline_;
    ddl::worker::Deadline wait_deadline_ = deadline_;
    std::string what_;
    std::string_view since_;
    std::function<void()> check_abort_;
    bool closes_on_timeout_ = true;
    bool was_released_ = false;  // the last wait that was cancelled
};

// What the library's own protocols need of a Store.
struct detail::StoreAccess {
    using Call = Store::Call;

    [[nodiscard]] static Store::Connection& connection(const Store& store) {
        return *store.connection_;
    }
    [[nodiscard]] static std::string wire_key(const Store& store, std::string_view key) {
        return store.wire_key(key);
    }
};

}  // namespace ddlaunch
