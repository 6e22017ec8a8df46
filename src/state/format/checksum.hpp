// Computes the XXH64 hash, with seed 0, of data that may arrive in several chunks.
//
// This code does no I/O. The hash detects accidental corruption at about the speed of memory. It is not cryptographic,
// so it does not protect against forgery.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace ddl::state {

class Checksum {
public:
    Checksum();
    void add(std::string_view bytes);
    [[nodiscard]] std::uint64_t value() const;

private:
    void add_stripes(std::string_view stripes);

    std::array<std::uint64_t, 4> lanes_;
    std::string rest_;  // buffers the input that does not yet fill a 32-byte stripe
    std::uint64_t size_ = 0;
};

[[nodiscard]] std::uint64_t checksum_of(std::string_view bytes);

}  // namespace ddl::state
