#include "core/store/kv_table.hpp"

#include <algorithm>
#include <charconv>
#include <utility>

#include "base/text.hpp"

namespace ddl::core {

using wire::Reply;
namespace op = wire::op;
namespace reply = wire::reply;

namespace {

constexpr std::size_t kBlobHeader = 8;

std::size_t entry_cost(std::size_t key, std::size_t value) {
    return key + value + kEntryCost;
}

// Wraps like the two's complement arithmetic of the original.
std::int64_t wrapping_sum(std::int64_t a, std::int64_t b) {
    return static_cast<std::int64_t>(static_cast<std::uint64_t>(a) + static_cast<std::uint64_t>(b));
}

// An awaited or watched key is held twice: by connection and by key.
std::size_t registration_cost(const std::string& key) {
    return 2 * key.size() + kEntryCost;
}

}  // namespace

std::optional<std::int64_t> counter_value(std::string_view text) {
    constexpr std::string_view kBlanks = " \t\n\v\f\r";
    const std::size_t start = text.find_first_not_of(kBlanks);
    text.remove_prefix(start == std::string_view::npos ? text.size() : start);
    if (!text.empty() && text.front() == '+') {
        text.remove_prefix(1);
        if (!text.empty() && text.front() == '-') {
            return std::nullopt;  // from_chars would take the second sign
        }
    }
    std::int64_t number = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    return error == std::errc() ? std::optional(number) : std::nullopt;
}

struct KvTable::Apply {
    KvTable& table;
    ConnectionId connection;
    KvResult& result;

    void answer(Reply reply) const {
        result.replies.push_back({connection, std::move(reply)});
    }

    void refuse(std::string why) const {
        result.close = std::move(why);
    }

    [[nodiscard]] bool has_room(std::size_t more) const {
        if (table.fits(more)) {
            return true;
        }
        refuse(table.full());
        return false;
    }

    // The counter that was found at `key`, 0 if absent; nullopt after refusing.
    [[nodiscard]] std::optional<std::int64_t> counter(const std::string& key, const wire::SharedBytes* found) const {
        if (found == nullptr) {
            return 0;
        }
        const auto number = counter_value(found->view());
        if (!number) {
            refuse("the value of \"" + printable(key) + "\" is not a 64-bit number");
        }
        return number;
    }

    void operator()(op::Set& request) const {
        if (has_room(entry_cost(request.key.size(), request.value.size()))) {
            table.store(request.key, std::move(request.value), result);
            table.wake(request.key, result);
        }
    }

    // An absent key with a non-empty expected value stores nothing and echoes what was expected, as the originals do.
    void operator()(op::CompareSet& request) const {
        auto* const found = table.values_.find(request.key);
        const bool absent = found == nullptr;
        if (absent ? !request.expected.empty() : found->view() != request.expected) {
            answer(reply::Blob{absent ? wire::SharedBytes(std::move(request.expected)) : *found});
            return;
        }
        if (!has_room(entry_cost(request.key.size(), request.desired.size()))) {
            return;
        }
        table.store(request.key, std::move(request.desired), result);
        answer(reply::Blob{*table.values_.find(request.key)});
        if (absent) {
            table.wake(request.key, result);
        }
    }

    // An absent key is answered with an empty value: it may have been deleted between a client's WAIT and its GET.
    void operator()(op::Get& request) const {
        auto* const found = table.values_.find(request.key);
        answer(reply::Blob{found == nullptr ? wire::SharedBytes() : *found});
    }

    void operator()(op::Add& request) const {
        auto* const found = table.values_.find(request.key);
        const auto before = counter(request.key, found);
        if (!before || !has_room(entry_cost(request.key.size(), 20))) {
            return;
        }
        const std::int64_t after = wrapping_sum(*before, request.delta);
        if (found != nullptr && table.watchers_.empty()) {
            found->assign(std::to_string(after), table.meter_);
        } else {
            table.store(request.key, std::to_string(after), result);
        }
        answer(reply::Integer{after});
        table.wake(request.key, result);
    }

    void operator()(op::Check& request) const {
        bool all = true;
        for (const std::string& key : request.keys) {
            all = all && table.present(key);
        }
        answer(reply::Byte{all ? reply::kReady : reply::kNotReady});
    }

    void operator()(op::Wait& request) const {
        std::unordered_set<std::string> missing;
        std::size_t cost = 0;
        for (std::string& key : request.keys) {
            if (!table.present(key)) {
                const std::size_t size = key.size();
                cost += missing.insert(std::move(key)).second ? entry_cost(size, size) : 0;
            }
        }
        if (missing.empty()) {
            answer(reply::Byte{reply::kStopWaiting});
        } else if (has_room(cost)) {
            table.begin_wait(connection, std::move(missing), false);
        }
    }

    void operator()(op::NumKeys&) const {
        answer(reply::Integer{static_cast<std::int64_t>(table.keys_)});
    }

    void operator()(op::DeleteKey& request) const {
        const auto node = table.values_.part_of(request.key).extract(request.key);
        if (!node.empty()) {
            --table.keys_;
            table.key_bytes_ -= request.key.size();
            table.bytes_ -= entry_cost(node.key().size(), 0);
            table.notify(request.key, reply::ChangeKind::kDeleted, node.mapped(), {}, result);
        }
        answer(reply::Integer{node.empty() ? 0 : 1});
    }

    void operator()(op::Append& request) const {
        auto* const found = table.values_.find(request.key);
        const std::size_t size = request.suffix.size() + (found == nullptr ? 0 : found->size());
        if (size > kMaxGrownValueBytes) {
            refuse("APPEND would grow \"" + printable(request.key) + "\" beyond " +
                   std::to_string(kMaxGrownValueBytes) + " bytes");
            return;
        }
        if (!has_room(entry_cost(request.key.size(), size))) {  // for a moment there are two
            return;
        }
        if (found == nullptr || table.watchers_.contains(request.key)) {  // a watcher gets both values
            table.store(request.key, (found == nullptr ? "" : found->copy()) + request.suffix, result);
        } else {
            found->append(request.suffix, table.meter_);
        }
        table.wake(request.key, result);
    }

    void operator()(op::MultiGet& request) const {
        reply::Blobs blobs;
        std::size_t bytes = 0;
        for (const std::string& key : request.keys) {
            auto* const found = table.values_.find(key);
            bytes += kBlobHeader + (found == nullptr ? 0 : found->size());
            if (bytes > wire::kMaxReplyBytes) {
                refuse("MULTI_GET's reply would be over " + std::to_string(wire::kMaxReplyBytes) + " bytes");
                return;
            }
            blobs.values.push_back(found == nullptr ? wire::SharedBytes() : *found);
        }
        answer(std::move(blobs));
    }

    void operator()(op::MultiSet& request) const {
        std::size_t cost = 0;
        for (const auto& [key, value] : request.pairs) {
            cost += entry_cost(key.size(), value.size());
        }
        if (!has_room(cost)) {
            return;
        }
        for (auto& [key, value] : request.pairs) {
            table.store(key, std::move(value), result);
        }
        for (auto pair = request.pairs.rbegin(); pair != request.pairs.rend(); ++pair) {
            table.keys_to_wake_.push_back(std::move(pair->first));
        }
        table.do_part(result);
    }

    // The wait, if there was one, has been ended by apply().
    void operator()(op::CancelWait&) const {
        answer(reply::Byte{reply::kWaitCancelled});
    }

    void operator()(op::Ping& request) const {
        answer(reply::Nonce{request.nonce});
    }

    void operator()(op::QueuePush& request) const {
        if (has_room(entry_cost(request.key.size(), request.item.size()))) {
            table.bytes_ += entry_cost(request.key.size(), 0);
            table.queues_.part_of(request.key)[request.key].emplace_back(std::move(request.item), table.meter_);
            table.wake_one_for_item(request.key, result);
        }
    }

    void operator()(op::QueuePop& request) const {
        auto* const found = table.queues_.find(request.key);
        if (found == nullptr) {
            answer(reply::Popped{});
            return;
        }
        auto& items = *found;
        reply::Popped popped{static_cast<std::int64_t>(items.size()), std::move(items.front())};
        table.bytes_ -= entry_cost(request.key.size(), 0);
        items.pop_front();
        if (items.empty()) {
            table.queues_.part_of(request.key).erase(request.key);
        }
        answer(std::move(popped));
    }

    void operator()(op::QueueLen& request) const {
        auto* const found = table.queues_.find(request.key);
        answer(reply::Integer{found == nullptr ? 0 : static_cast<std::int64_t>(found->size())});
    }

    void operator()(op::ListKeys&) const {
        const std::size_t bytes = kBlobHeader * (1 + table.keys_) + table.key_bytes_;
        if (bytes > wire::kMaxReplyBytes) {
            refuse("LIST_KEYS' reply would be over " + std::to_string(wire::kMaxReplyBytes) + " bytes");
        } else if (has_room(bytes)) {
            table.listing_ = {connection};
            table.do_part(result);
        }
    }

    // The counter stays, so a key is good for one barrier. An arrival that doesn't complete it wakes nobody.
    void operator()(op::Barrier& request) const {
        const auto before = counter(request.key, table.values_.find(request.key));
        if (!before || !has_room(2 * entry_cost(request.key.size(), request.key.size() + 20))) {
            return;
        }
        const std::int64_t arrived = wrapping_sum(*before, 1);
        table.store(request.key, std::to_string(arrived), result);
        if (arrived < request.world_size) {
            table.begin_wait(connection, {std::move(request.key)}, true);
            return;
        }
        answer(reply::Byte{reply::kStopWaiting});
        table.wake(request.key, result);
    }

    void operator()(op::WatchKey& request) const {
        const auto it = table.watches_.find(connection);
        if (it != table.watches_.end() && it->second.size() >= table.limits_.watches_per_connection) {
            refuse("more than " + std::to_string(table.limits_.watches_per_connection) + " watched keys");
        } else if (has_room(entry_cost(request.key.size(), request.key.size()))) {
            table.watch(connection, request.key);
            answer(reply::Byte{reply::kWatchRegistered});
        }
    }
};

KvTable::KvTable(KvLimits limits) : limits_(std::move(limits)) {
}

KvResult KvTable::apply(ConnectionId connection, wire::Request request) {
    KvResult result;
    end_wait(connection);
    std::visit(Apply{*this, connection, result}, request);
    return result;
}

KvResult KvTable::go_on() {
    KvResult result;
    do_part(result);
    return result;
}

void KvTable::do_part(KvResult& result) {
    constexpr std::size_t kAtOnce = 16'384;  // waiters or keys
    for (std::size_t woken = 0; woken < kAtOnce && !keys_to_wake_.empty(); keys_to_wake_.pop_back()) {
        woken += wake(keys_to_wake_.back(), result);
    }
    if (listing_) {
        reply::Keys list{{}, listing_->parts_done > 0};
        while (listing_->parts_done < values_.kParts && list.keys.size() < kAtOnce) {
            for (const auto& entry : values_.parts()[listing_->parts_done++]) {
                list.keys.push_back(entry.first);
            }
        }
        list.in_later_parts = list.is_later_part ? 0 : keys_ - list.keys.size();
        result.replies.push_back({listing_->connection, std::move(list)});
        listing_ = listing_->parts_done < values_.kParts ? listing_ : std::nullopt;
    }
}

void KvTable::store(const std::string& key, std::string value, KvResult& result) {
    const auto [it, created] = values_.part_of(key).try_emplace(key);
    if (created) {
        ++keys_;
        key_bytes_ += key.size();
        bytes_ += entry_cost(key.size(), 0);
    }
    if (watchers_.empty()) {
        it->second.assign(std::move(value), meter_);
        return;
    }
    const wire::SharedBytes before = std::exchange(it->second, wire::SharedBytes(std::move(value), meter_));
    notify(key, created ? reply::ChangeKind::kCreated : reply::ChangeKind::kUpdated, before, it->second, result);
}

bool KvTable::present(const std::string& key) {
    return values_.find(key) != nullptr || queues_.find(key) != nullptr;
}

bool KvTable::fits(std::size_t more) {
    if (limits_.machine && (more > kNeverTooMuch || bytes() > kNeverTooMuch - more)) {
        const auto machine = std::exchange(limits_.machine, nullptr);
        limits_.total_bytes = std::min(limits_.total_bytes, std::max(machine(), kNeverTooMuch));
    }
    return more <= limits_.total_bytes && bytes() <= limits_.total_bytes - more;
}

std::string KvTable::full() const {
    return "the store's memory limit of " + std::to_string(limits_.total_bytes) + " bytes is reached";
}

void KvTable::clear() {
    *this = KvTable(limits_);
}

bool KvTable::drop_some() {
    int allowance = 1024;
    for (auto& part : values_.parts()) {
        for (; allowance > 0 && !part.empty(); --allowance) {
            part.erase(part.begin());
        }
    }
    for (auto& part : queues_.parts()) {
        for (; allowance > 0 && !part.empty(); --allowance) {
            auto& items = part.begin()->second;
            items.pop_back();
            if (items.empty()) {
                part.erase(part.begin());
            }
        }
    }
    return allowance == 0;
}

void KvTable::begin_wait(ConnectionId connection, std::unordered_set<std::string> keys, bool barrier) {
    const std::uint64_t order = next_order_++;
    for (const std::string& key : keys) {
        waiters_.part_of(key)[key].emplace(order, connection);
        bytes_ += registration_cost(key);
    }
    waits_.insert_or_assign(connection, Wait{order, barrier, std::move(keys)});
}

void KvTable::end_wait(ConnectionId connection) {
    const auto wait = waits_.find(connection);
    if (wait == waits_.end()) {
        return;
    }
    for (const std::string& key : wait->second.keys) {
        auto& part = waiters_.part_of(key);
        const auto waiters = part.find(key);
        waiters->second.erase(wait->second.order);
        if (waiters->second.empty()) {
            part.erase(waiters);
        }
        bytes_ -= registration_cost(key);
    }
    waits_.erase(wait);
}

// Takes the key off the connection's wait; true if that ended it. The caller takes the connection off waiters_[key].
bool KvTable::arrived(ConnectionId connection, const std::string& key, KvResult& result) {
    const auto wait = waits_.find(connection);
    wait->second.keys.erase(key);
    bytes_ -= registration_cost(key);
    if (!wait->second.keys.empty()) {
        return false;
    }
    waits_.erase(wait);
    result.replies.push_back({connection, reply::Byte{reply::kStopWaiting}});
    return true;
}

std::size_t KvTable::wake(const std::string& key, KvResult& result) {
    if (waits_.empty()) {
        return 0;
    }
    const auto waiters = waiters_.part_of(key).extract(key);
    if (waiters.empty()) {
        return 0;
    }
    for (const auto& [order, connection] : waiters.mapped()) {
        static_cast<void>(arrived(connection, key, result));
    }
    return waiters.mapped().size();
}

// One item releases one wait, the oldest that lacks nothing else. Waits that still lack other keys have seen the item
// as well, so that it never counts as somebody's wake-up without being one. Barriers aren't about items.
void KvTable::wake_one_for_item(const std::string& key, KvResult& result) {
    auto& part = waiters_.part_of(key);
    const auto found = part.find(key);
    if (found == part.end()) {
        return;
    }
    Waiters& waiters = found->second;
    bool released = false;
    for (auto it = waiters.begin(); it != waiters.end() && !released;) {
        if (waits_.at(it->second).barrier) {
            ++it;
            continue;
        }
        released = arrived(it->second, key, result);
        it = waiters.erase(it);
    }
    if (waiters.empty()) {
        part.erase(found);
    }
}

void KvTable::watch(ConnectionId connection, const std::string& key) {
    if (watches_[connection].insert(key).second) {
        watchers_[key].insert(connection);
        bytes_ += registration_cost(key);
    }
}

void KvTable::notify(const std::string& key, reply::ChangeKind kind, const wire::SharedBytes& before,
                     const wire::SharedBytes& after, KvResult& result) {
    const auto watchers = watchers_.find(key);
    if (watchers == watchers_.end()) {
        return;
    }
    for (const ConnectionId connection : watchers->second) {
        result.replies.push_back({connection, reply::Change{kind, key, before, after}});
    }
}

void KvTable::connection_closed(ConnectionId connection) {
    end_wait(connection);
    const auto watched = watches_.extract(connection);
    if (watched.empty()) {
        return;
    }
    for (const std::string& key : watched.mapped()) {
        const auto watchers = watchers_.find(key);
        watchers->second.erase(connection);
        if (watchers->second.empty()) {
            watchers_.erase(watchers);
        }
        bytes_ -= registration_cost(key);
    }
}

}  // namespace ddl::core
