// ddlaunch::libtorch::StoreAdapter wraps a ddlaunch::Store, so that libtorch can use it as a c10d::Store.
//
// Unlike c10d::TCPStore, the adapter stops waiting when the round breaks, for example because a rank is lost. It is
// header only, and has the thread safety and the errors of ddlaunch::Store. The queue functions and listKeys() are not
// implemented, because no backend needs them.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <torch/csrc/distributed/c10d/Store.hpp>
#include <utility>
#include <vector>

#include <ddlaunch/store.hpp>

namespace ddlaunch::libtorch {

class StoreAdapter final : public c10d::Store {
public:
    using Bytes = std::vector<std::uint8_t>;
    using c10d::Store::compareSet;
    using c10d::Store::set;

    explicit StoreAdapter(ddlaunch::Store store, std::chrono::milliseconds timeout = kDefaultTimeout)
        : c10d::Store(timeout), store_(std::move(store)) {
    }

    // The clone shares this store's connection. A broken round would not interrupt waits on a separate connection.
    c10::intrusive_ptr<c10d::Store> clone() override {
        return c10::make_intrusive<StoreAdapter>(store_, timeout_);
    }
    void set(const std::string& key, const Bytes& value) override {
        store_.set(key, text(value), limit(timeout_));
    }
    Bytes compareSet(const std::string& key, const Bytes& expected, const Bytes& desired) override {
        return bytes(store_.compare_set(key, text(expected), text(desired), limit(timeout_)));
    }
    Bytes get(const std::string& key) override {
        return bytes(store_.get(key, limit(timeout_)));
    }
    std::int64_t add(const std::string& key, std::int64_t delta) override {
        return store_.add(key, delta, limit(timeout_));
    }
    void append(const std::string& key, const Bytes& value) override {
        store_.append(key, text(value), limit(timeout_));
    }
    bool deleteKey(const std::string& key) override {
        return store_.delete_key(key, limit(timeout_));
    }
    bool check(const std::vector<std::string>& keys) override {
        return store_.check(keys, limit(timeout_));
    }
    std::int64_t getNumKeys() override {
        return store_.num_keys(limit(timeout_));
    }
    void wait(const std::vector<std::string>& keys) override {
        wait(keys, timeout_);
    }
    void wait(const std::vector<std::string>& keys, const std::chrono::milliseconds& timeout) override {
        store_.wait(keys, limit(timeout));
    }

private:
    static std::chrono::milliseconds limit(std::chrono::milliseconds timeout) {
        return timeout == kNoTimeout ? std::chrono::hours(24 * 365) : timeout;
    }
    static std::string_view text(const Bytes& value) {
        return {reinterpret_cast<const char*>(value.data()), value.size()};
    }
    static Bytes bytes(const std::string& value) {
        return {value.begin(), value.end()};
    }

    ddlaunch::Store store_;
};

}  // namespace ddlaunch::libtorch
