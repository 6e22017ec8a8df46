// A hash map from the store's keys that grows in short steps.
//
// One std::unordered_map of 25 million keys takes seconds to rehash, in which the agent would lose its leases. This one
// consists of parts that rehash at different sizes. Owned by KvTable. Pure.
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

    // The part that has this key, or would.
    [[nodiscard]] Part& part_of(const std::string& key) {
        return parts_[std::hash<std::string>()(key) % kParts];
    }
    // Null if it is absent.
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
