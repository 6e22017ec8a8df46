// A hash map for the store's keys that never pauses for long when it grows.
//
// A single std::unordered_map of 25 million keys takes seconds to rehash, and the agent would lose its leases in that
// time. This map is split into parts with different load factors, so they rehash at different times. KvTable owns the
// map. It does no I/O.
#pragma once

#include <array>
#include <cstddef>
#include <string>
#include <unordered_map>

namespace ddl::core {

template <class Value>
class KeyMap {
public:
    using Part = std::unordered_map<std::string, Value>;
    static constexpr std::size_t kParts = 128;

    KeyMap() {
        for (std::size_t i = 0; i < kParts; ++i) {
            parts_[i].max_load_factor(1 + static_cast<float>(i) / kParts);
        }
    }

    // Returns the part that holds `key`, or that would hold it.
    [[nodiscard]] Part& part_of(const std::string& key) {
        return parts_[std::hash<std::string>()(key) % kParts];
    }
    // Returns the key's value, or null if the key is absent.
    [[nodiscard]] Value* find(const std::string& key) {
        Part& part = part_of(key);
        const auto found = part.find(key);
        return found == part.end() ? nullptr : &found->second;
    }
    [[nodiscard]] std::array<Part, kParts>& parts() {
        return parts_;
    }

private:
    std::array<Part, kParts> parts_;
};

}  // namespace ddl::core
