// StoreSteps offers the store operations from which the library builds its protocols between ranks. It is one
// Store::Call on the keys of one Store. It has exclusive use of the connection while it lives, and throws StoreError.
//
// Functions that return nothing only queue their request (see store_connection.hpp). A timeout shorter than
// Store::kResyncLimit applies only to waits for keys; other replies may take up to that limit.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "worker/store_connection.hpp"

namespace ddl::worker {

class StoreSteps : public ddlaunch::detail::StoreAccess::Call {
public:
    // `store` must outlive this object.
    StoreSteps(const ddlaunch::Store& store, ddlaunch::Store::Timeout timeout, std::string what,
               std::function<void()> check_abort = {});

    void set(std::string_view key, std::string_view value);
    // Sets several keys. Unlike the other requests, this one is sent at once instead of being queued.
    void multi_set(const std::vector<std::string>& keys, std::span<const std::string> values);
    void append(std::string_view key, std::string_view suffix);
    void remove(std::string_view key);
    void post_add(std::string_view key, std::int64_t delta);  // read the reply with integer()
    void post_get(std::string_view key);                      // the key must exist; read the reply with blob()
    void post_check(std::string_view key);                    // read the reply with byte()
    // Queues a compare-and-set. Read the reply with blob().
    void post_compare_set(std::string_view key, std::string_view expected, std::string_view desired);
    // Queues the wait for `key` ahead of a probable wait_for(), so that it is sent together with the earlier requests.
    void post_wait(std::string_view key);
    // Queues a wait for the first keys, as many as one request should hold, and returns their number. Call await()
    // next.
    [[nodiscard]] std::size_t post_wait_for_some(std::span<const std::string> keys);

    std::int64_t add(std::string_view key, std::int64_t delta);
    [[nodiscard]] bool has(std::string_view key);
    [[nodiscard]] std::string peek(std::string_view key);  // returns the value, or "" if the key does not exist
    // wait_for() returns false, and read_all() returns nullopt, if the deadline passes before the keys exist.
    [[nodiscard]] bool wait_for(std::string_view key);
    [[nodiscard]] std::optional<std::vector<std::string>> read_all(const std::vector<std::string>& keys);
    // Returns the indexes of the first `most` keys that do not exist. The search may send each key several times.
    [[nodiscard]] std::vector<std::size_t> find_absent(const std::vector<std::string>& keys, std::size_t most);

    // Calls `is_done` with pauses until it returns true, or returns false at the deadline. This is meant for short
    // waits, such as while another rank removes keys.
    [[nodiscard]] static bool retry(const Deadline& deadline, const std::function<bool()>& is_done);

    // Runs the cleanup `steps` and ignores store errors, since they only remove keys and the caller has its result.
    void tidy(const std::function<void()>& steps);
    static void tidy(const ddlaunch::Store& store, ddlaunch::Store::Timeout timeout, std::function<void()> check_abort,
                     const std::function<void(StoreSteps&)>& steps);

    // Returns the explanation of a timeout that `find` computes by reading lists of all `ranks`. In a large group only
    // one rank runs `find`, and stores the text under `key`. The others read it, or return `fallback` if it is late.
    [[nodiscard]] std::string diagnose(const std::string& key, std::int64_t ranks, const char* fallback,
                                       const std::function<std::string()>& find);
    void forget_diagnosis(const std::string& key, std::int64_t ranks);

private:
    [[nodiscard]] std::string wire_key(std::string_view key) const;

    const ddlaunch::Store& store_;
    std::string awaited_;  // the key of the last post_wait()
};

}  // namespace ddl::worker
