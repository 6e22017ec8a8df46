// XXH64 with the seed 0, of bytes that come in pieces.
//
// Pure. It finds damage at about the speed of memory, and is no defence against forgery.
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
    std::string rest_;  // less than a stripe
    std::uint64_t size_ = 0;
};

[[nodiscard]] std::uint64_t checksum_of(std::string_view bytes);

}  // namespace ddl::state
