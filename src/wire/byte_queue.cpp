#include "wire/byte_queue.hpp"

#include <endian.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <utility>

namespace ddl::wire {
namespace {

// Below this much taken memory a move of the rest isn't worth it.
constexpr std::size_t kCompactBytes = 4096;

void append_number(std::string& out, std::uint64_t value, std::size_t bytes) {
    const std::uint64_t little = htole64(value);
    out.append(std::bit_cast<std::array<char, sizeof little>>(little).data(), bytes);
}

}  // namespace

void ByteQueue::feed(std::string_view bytes) {
    buffer_.append(bytes);
}

std::optional<std::uint64_t> ByteQueue::take_number(std::size_t bytes) {
    if (size() < bytes) {
        return std::nullopt;
    }
    std::uint64_t value = 0;
    std::memcpy(&value, &buffer_[taken_], bytes);
    taken(bytes);
    return le64toh(value);
}

std::optional<std::uint8_t> ByteQueue::peek_u8() const {
    return size() == 0 ? std::nullopt : std::optional(static_cast<std::uint8_t>(buffer_[taken_]));
}

std::optional<std::uint8_t> ByteQueue::take_u8() {
    const auto number = take_number(1);
    return number ? std::optional(static_cast<std::uint8_t>(*number)) : std::nullopt;
}

std::optional<std::uint32_t> ByteQueue::take_u32() {
    const auto number = take_number(4);
    return number ? std::optional(static_cast<std::uint32_t>(*number)) : std::nullopt;
}

std::optional<std::uint64_t> ByteQueue::take_u64() {
    return take_number(8);
}

std::size_t ByteQueue::move_to(std::string& into, std::size_t count) {
    const std::size_t moved = std::min(count, size());
    into.append(buffer_, taken_, moved);
    taken(moved);
    return moved;
}

void ByteQueue::taken(std::size_t bytes) {
    taken_ += bytes;
    if (taken_ == buffer_.size()) {
        if (buffer_.capacity() > 16 * kCompactBytes) {
            std::string().swap(buffer_);  // an idle connection must not keep the memory of its largest message
        }
        buffer_.clear();
        taken_ = 0;
    } else if (taken_ >= kCompactBytes && taken_ >= buffer_.size() / 2) {
        buffer_.erase(0, taken_);
        taken_ = 0;
    }
}

BlobReader::State BlobReader::read(ByteQueue& queue, std::uint64_t limit, std::string& blob) {
    if (!length_known_) {
        const auto length = queue.take_u64();
        if (!length) {
            return State::kNeedMore;
        }
        announced_ = *length;
        length_known_ = true;
    }
    if (announced_ > limit) {
        return State::kTooLong;
    }
    const std::size_t missing = static_cast<std::size_t>(announced_) - part_.size();
    if (queue.size() < missing) {
        queue.move_to(part_, missing);
        return State::kNeedMore;
    }
    blob.clear();
    if (!part_.empty()) {
        blob = std::exchange(part_, std::string());
    }
    queue.move_to(blob, missing);
    length_known_ = false;
    return State::kDone;
}

void append_u32(std::string& out, std::uint32_t value) {
    append_number(out, value, 4);
}

void append_u64(std::string& out, std::uint64_t value) {
    append_number(out, value, 8);
}

void append_i64(std::string& out, std::int64_t value) {
    append_number(out, static_cast<std::uint64_t>(value), 8);
}

void append_blob(std::string& out, std::string_view blob) {
    append_u64(out, blob.size());
    out.append(blob);
}

}  // namespace ddl::wire
