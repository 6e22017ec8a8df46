#include "state/format/checksum.hpp"

#include <bit>

#include "wire/words.hpp"

namespace ddl::state {
namespace {

constexpr std::uint64_t kPrime1 = 0x9E3779B185EBCA87;
constexpr std::uint64_t kPrime2 = 0xC2B2AE3D27D4EB4F;
constexpr std::uint64_t kPrime3 = 0x165667B19E3779F9;
constexpr std::uint64_t kPrime4 = 0x85EBCA77C2B2AE63;
constexpr std::uint64_t kPrime5 = 0x27D4EB2F165667C5;
constexpr std::size_t kStripeBytes = 32;

[[gnu::always_inline]] inline std::uint64_t absorb(std::uint64_t lane, std::uint64_t word) {
    return std::rotl(lane + word * kPrime2, 31) * kPrime1;
}

}  // namespace

Checksum::Checksum() : lanes_{kPrime1 + kPrime2, kPrime2, 0, 0 - kPrime1} {
}

void Checksum::add(std::string_view bytes) {
    size_ += bytes.size();
    const std::string_view filling = bytes.substr(0, kStripeBytes - rest_.size());
    rest_ += filling;
    if (rest_.size() == kStripeBytes) {
        bytes.remove_prefix(filling.size());
        const std::size_t whole = bytes.size() - bytes.size() % kStripeBytes;
        add_stripes(rest_);
        add_stripes(bytes.substr(0, whole));
        rest_ = bytes.substr(whole);
    }
}

[[gnu::flatten]] void Checksum::add_stripes(std::string_view stripes) {
    auto [a, b, c, d] = lanes_;
    for (; !stripes.empty(); stripes.remove_prefix(kStripeBytes)) {
        a = absorb(a, wire::word_at(stripes, 0));
        b = absorb(b, wire::word_at(stripes, 1));
        c = absorb(c, wire::word_at(stripes, 2));
        d = absorb(d, wire::word_at(stripes, 3));
    }
    lanes_ = {a, b, c, d};
}

std::uint64_t Checksum::value() const {
    std::uint64_t sum = kPrime5;
    if (size_ >= kStripeBytes) {
        sum = std::rotl(lanes_[0], 1) + std::rotl(lanes_[1], 7) + std::rotl(lanes_[2], 12) + std::rotl(lanes_[3], 18);
        for (const std::uint64_t lane : lanes_) {
            sum = (sum ^ absorb(0, lane)) * kPrime1 + kPrime4;
        }
    }
    sum += size_;
    std::string_view rest = rest_;
    for (; rest.size() >= wire::kWordBytes; rest.remove_prefix(wire::kWordBytes)) {
        sum = std::rotl(sum ^ absorb(0, wire::word_at(rest, 0)), 27) * kPrime1 + kPrime4;
    }
    if (std::uint32_t half = 0; rest.size() >= sizeof half) {
        rest.remove_prefix(rest.copy(reinterpret_cast<char*>(&half), sizeof half));
        sum = std::rotl(sum ^ (half * kPrime1), 23) * kPrime2 + kPrime3;
    }
    for (const char byte : rest) {
        sum = std::rotl(sum ^ (static_cast<unsigned char>(byte) * kPrime5), 11) * kPrime1;
    }
    sum = (sum ^ (sum >> 33)) * kPrime2;
    sum = (sum ^ (sum >> 29)) * kPrime3;
    return sum ^ (sum >> 32);
}

std::uint64_t checksum_of(std::string_view bytes) {
    Checksum checksum;
    checksum.add(bytes);
    return checksum.value();
}

}  // namespace ddl::state
