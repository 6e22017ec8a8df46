// The steps that the protocols between ranks are made of: a Store::Call on the keys of one Store.
//
// Functions that return nothing only queue their request; see store_connection.hpp. Only waits are held to a deadline
// below Store::kResyncLimit. It holds the connection's turn while it lives, and throws StoreError.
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
    // `store` must outlive it.
    StoreSteps(const ddlaunch::Store& store, ddlaunch::Store::Timeout timeout, std::string what,
               std::function<void()> check_abort = {});

    void set(std::string_view key, std::string_view value);
    void multi_set(const std::vector<std::string>& keys, std::span<const std::string> values);  // is sent at once
    void append(std::string_view key, std::string_view suffix);
    void remove(std::string_view key);
    void post_add(std::string_view key, std::int64_t delta);  // then integer()
    void post_get(std::string_view key);                      // it exists; then blob()
    void post_check(std::string_view key);                    // then byte()
    void post_compare_set(std::string_view key, std::string_view expected, std::string_view desired);  // then blob()
    // Lets the wait that will probably follow travel with the requests before it.
    void post_wait(std::string_view key);
    // For as many of the first keys as one request should hold. Returns their number; then await().
    [[nodiscard]] std::size_t post_wait_for_some(std::span<const std::string> keys);

    std::int64_t add(std::string_view key, std::int64_t delta);
    [[nodiscard]] bool has(std::string_view key);
    [[nodiscard]] std::string peek(std::string_view key);  // empty if it is absent
    // False or nullopt: the deadline has passed.
    [[nodiscard]] bool wait_for(std::string_view key);
    [[nodiscard]] std::optional<std::vector<std::string>> read_all(const std::vector<std::string>& keys);
    // The indexes of the first `most` keys that are absent. It sends the keys several times.
    [[nodiscard]] std::vector<std::size_t> find_absent(const std::vector<std::string>& keys, std::size_t most);

    // Repeats `is_done` with pauses. For the short time in which another rank removes keys.
    [[nodiscard]] static bool retry(const Deadline& deadline, const std::function<bool()>& is_done);

    // Runs `steps`, which may fail: they only remove keys, and the caller has its result.
    void tidy(const std::function<void()>& steps);
    static void tidy(const ddlaunch::Store& store, ddlaunch::Store::Timeout timeout, std::function<void()> check_abort,
                     const std::function<void(StoreSteps&)>& steps);

    // What `find` says about a timeout, for which it reads lists of all `ranks`. In a large group one rank reads them,
    // and the others take its text from `key`, or `fallback` if that is late.
    [[nodiscard]] std::string diagnose(const std::string& key, std::int64_t ranks, const char* fallback,
                                       const std::function<std::string()>& find);
    void forget_diagnosis(const std::string& key, std::int64_t ranks);

private:
    [[nodiscard]] std::string wire_key(std::string_view key) const;

    const ddlaunch::Store& store_;
    std::string awaited_;  // by post_wait()
};

}  // namespace ddl::worker
