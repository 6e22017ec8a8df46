// Bytes that several hold at once: a stored value, and every reply with it that is still to be sent.
//
// A store of 8 MiB values that 300 clients read at once would otherwise need a copy for each. The meter counts what is
// still held by anybody, so that a store knows what it costs. Pure; one thread for all that share a meter.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace ddl::wire {

using MemoryMeter = std::shared_ptr<std::size_t>;  // bytes

class SharedBytes {
public:
    SharedBytes() = default;
    SharedBytes(std::string bytes, MemoryMeter meter = nullptr)  // implicit: a text is what most have
        : block_(bytes.empty() ? nullptr : std::make_shared<Block>(std::move(bytes), std::move(meter))) {
    }
    SharedBytes(const char* text) : SharedBytes(std::string(text)) {
    }

    [[nodiscard]] std::string_view view() const {
        return block_ ? std::string_view(block_->bytes) : std::string_view();
    }
    [[nodiscard]] std::string copy() const {
        return std::string(view());
    }
    [[nodiscard]] std::size_t size() const {
        return view().size();
    }
    [[nodiscard]] bool empty() const {
        return block_ == nullptr;
    }

    // In place, unless another holder would see it. `meter` is the one that these bytes were made with.
    void append(std::string_view suffix, const MemoryMeter& meter) {
        if (block_.use_count() == 1) {
            block_->bytes += suffix;
            *meter += suffix.size();
        } else {
            *this = SharedBytes(copy().append(suffix), meter);
        }
    }

    void assign(std::string bytes, const MemoryMeter& meter) {  // likewise
        if (block_.use_count() == 1 && !bytes.empty()) {
            *meter += bytes.size() - block_->bytes.size();  // wraps to the right result where it is less
            block_->bytes.swap(bytes);
        } else {
            *this = SharedBytes(std::move(bytes), meter);
        }
    }

    friend bool operator==(const SharedBytes& a, const SharedBytes& b) {
        return a.view() == b.view();
    }

private:
    struct Block {
        Block(std::string the_bytes, MemoryMeter a_meter) : bytes(std::move(the_bytes)), meter(std::move(a_meter)) {
            if (meter) {
                *meter += bytes.size();
            }
        }
        ~Block() {
            if (meter) {
                *meter -= bytes.size();
            }
        }
        Block(const Block&) = delete;
        Block& operator=(const Block&) = delete;

        std::string bytes;
        MemoryMeter meter;
    };

    std::shared_ptr<Block> block_;
};

// A stream to be sent, in pieces: large values are shared, the rest is copied together.
class Pieces {
public:
    Pieces() = default;
    explicit Pieces(MemoryMeter meter) : meter_(std::move(meter)) {
    }

    [[nodiscard]] std::string& tail() {  // for what is written here
        return tail_;
    }
    void append(const SharedBytes& bytes) {
        constexpr std::size_t kWorthSharing = std::size_t{16} << 10U;
        if (bytes.size() < kWorthSharing) {
            tail_.append(bytes.view());
            return;
        }
        close_tail();
        shared_ += bytes.size();
        pieces_.push_back(bytes);
    }

    [[nodiscard]] std::size_t size() const {
        return shared_ + tail_.size();
    }
    [[nodiscard]] std::vector<SharedBytes> take() {
        close_tail();
        shared_ = 0;
        return std::exchange(pieces_, {});
    }
    [[nodiscard]] std::string text() const {  // all of it, copied
        std::string all;
        for (const SharedBytes& piece : pieces_) {
            all += piece.view();
        }
        return all + tail_;
    }

private:
    void close_tail() {
        if (!tail_.empty()) {
            shared_ += tail_.size();
            pieces_.emplace_back(std::exchange(tail_, {}), meter_);
        }
    }

    MemoryMeter meter_;
    std::vector<SharedBytes> pieces_;
    std::size_t shared_ = 0;  // bytes in pieces_
    std::string tail_;
};

}  // namespace ddl::wire
