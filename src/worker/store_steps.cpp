#include "worker/store_steps.hpp"

#include <algorithm>
#include <utility>

namespace ddl::worker {
namespace {

namespace op = wire::op;
using ddlaunch::Store;
using ddlaunch::detail::StoreAccess;

// Large reads are split into requests of this many keys, because one request blocks the server's other clients.
constexpr std::size_t kKeysPerRead = 4096;
constexpr std::int64_t kSmallGroup = 128;
constexpr std::string_view kAbsent = "?";

}  // namespace

StoreSteps::StoreSteps(const Store& store, Store::Timeout timeout, std::string what, std::function<void()> check_abort)
    : StoreAccess::Call(StoreAccess::connection(store), timeout, std::move(what), {}, std::move(check_abort)),
      store_(store) {
    allow_for_replies();
}

std::string StoreSteps::wire_key(std::string_view key) const {
    return StoreAccess::wire_key(store_, key);
}

void StoreSteps::set(std::string_view key, std::string_view value) {
    post(op::Set{wire_key(key), std::string(value)});
}

void StoreSteps::multi_set(const std::vector<std::string>& keys, std::span<const std::string> values) {
    op::MultiSet request;
    for (std::size_t i = 0; i < keys.size(); ++i) {
        request.pairs.emplace_back(wire_key(keys[i]), values[i]);
    }
    send(std::move(request));
}

void StoreSteps::append(std::string_view key, std::string_view suffix) {
    post(op::Append{wire_key(key), std::string(suffix)});
}

void StoreSteps::remove(std::string_view key) {
    post_and_skip(op::DeleteKey{wire_key(key)});
}

void StoreSteps::post_add(std::string_view key, std::int64_t delta) {
    post(op::Add{wire_key(key), delta});
}

void StoreSteps::post_get(std::string_view key) {
    post(op::Get{wire_key(key)});
}

void StoreSteps::post_check(std::string_view key) {
    post(op::Check{{wire_key(key)}});
}

void StoreSteps::post_compare_set(std::string_view key, std::string_view expected, std::string_view desired) {
    post(op::CompareSet{wire_key(key), std::string(expected), std::string(desired)});
}

void StoreSteps::post_wait(std::string_view key) {
    awaited_ = key;
    post(op::Wait{{wire_key(key)}});
}

std::size_t StoreSteps::post_wait_for_some(std::span<const std::string> keys) {
    const std::size_t count = std::min(keys.size(), kKeysPerRead);
    op::Wait request;
    for (const std::string& key : keys.first(count)) {
        request.keys.push_back(wire_key(key));
    }
    awaited_.clear();
    post(std::move(request));
    return count;
}

std::int64_t StoreSteps::add(std::string_view key, std::int64_t delta) {
    post_add(key, delta);
    return integer();
}

bool StoreSteps::has(std::string_view key) {
    post_check(key);
    return byte() == wire::reply::kReady;
}

// This avoids GET, because PyTorch's old server closes the connection on a GET of an absent key. For an absent key,
// COMPARE_SET returns the expected value instead.
std::string StoreSteps::peek(std::string_view key) {
    post_compare_set(key, kAbsent, kAbsent);
    std::string value = blob();
    return value == kAbsent ? std::string() : std::move(value);
}

bool StoreSteps::wait_for(std::string_view key) {
    if (awaited_ != key || !is_waiting()) {
        post_wait(key);
    }
    return await();
}

std::optional<std::vector<std::string>> StoreSteps::read_all(const std::vector<std::string>& keys) {
    std::vector<std::string> values;
    while (values.size() < keys.size()) {
        std::vector<std::string> some;
        for (std::size_t i = values.size(); i < keys.size() && some.size() < kKeysPerRead; ++i) {
            some.push_back(wire_key(keys[i]));
        }
        if (!(keys.size() == 1 ? wait_for(keys.front()) : try_wait(some))) {
            return std::nullopt;
        }
        const std::size_t count = some.size();
        post(op::MultiGet{std::move(some)});
        for (std::string& value : blobs(count)) {
            values.push_back(std::move(value));
        }
    }
    return values;
}

// The store only tells whether all keys of a set exist. So the search checks a range of keys, and enlarges the range
// after a success and shrinks it after a failure, until it has isolated an absent key.
std::vector<std::size_t> StoreSteps::find_absent(const std::vector<std::string>& keys, std::size_t most) {
    std::vector<std::size_t> absent;
    for (std::size_t first = 0, size = 1; first < keys.size() && absent.size() < most;) {
        op::Check range;
        for (size = std::min({size, kKeysPerRead, keys.size() - first}); range.keys.size() < size;) {
            range.keys.push_back(wire_key(keys[first + range.keys.size()]));
        }
        post(std::move(range));
        if (byte() == wire::reply::kReady) {
            first += size;
            size *= 2;
        } else if (size > 1) {
            size = (size + 3) / 4;
        } else {
            absent.push_back(first++);
        }
    }
    return absent;
}

bool StoreSteps::retry(const Deadline& deadline, const std::function<bool()>& is_done) {
    for (Pauses pauses(Store::Timeout(1)); !is_done();) {
        if (!pauses.sleep(deadline)) {
            return false;
        }
    }
    return true;
}

void StoreSteps::tidy(const std::function<void()>& steps) {
    spare_connection();
    try {
        steps();
        settle();
    } catch (const ddlaunch::StoreError&) {  // if the connection was lost, the next call reports that
    }
}

void StoreSteps::tidy(const Store& store, Store::Timeout timeout, std::function<void()> check_abort,
                      const std::function<void(StoreSteps&)>& steps) {
    try {
        StoreSteps own(store, timeout, "removing keys", std::move(check_abort));
        own.tidy([&] { steps(own); });
    } catch (const ddlaunch::StoreError&) {  // the connection was not available, so the keys stay in the store
    }
}

std::string StoreSteps::diagnose(const std::string& key, std::int64_t ranks, const char* fallback,
                                 const std::function<std::string()>& find) {
    spare_connection();
    if (ranks <= kSmallGroup) {
        return find();
    }
    if (add(key + "/readers", 1) == 1) {
        std::string text = find();
        set(key, ":" + text);
        flush();
        return text;
    }
    post_wait(key);
    const std::string text = await(deadline().left()) ? peek(key) : "";
    return text.empty() ? fallback : text.substr(1);
}

void StoreSteps::forget_diagnosis(const std::string& key, std::int64_t ranks) {
    if (ranks > kSmallGroup) {
        remove(key);
        remove(key + "/readers");
    }
}

}  // namespace ddl::worker
