// Stores the latest mark that this agent has received for each checkpoint directory (wire/checkpoint_mark.hpp).
//
// JobMemory owns this class, which does no I/O. Marks may arrive in any order and any number of times.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "wire/checkpoint_mark.hpp"

namespace ddl::core {

class CheckpointMarks {
public:
    // Each training has one mark. Beyond this number the oldest mark is forgotten. The mark that holds the launch's id,
    // whose `run` is 0, is always kept.
    static constexpr std::size_t kMaxMarks = 32768;

    // Both functions store marks that are newer than the known ones, and return whether there were any. `encoded` comes
    // from another agent's encode().
    bool merge(const wire::CheckpointMark& mark);
    bool merge(std::string_view encoded);

    [[nodiscard]] wire::CheckpointMark find(std::uint64_t name) const;
    // Serializes all marks for another agent. Returns "" if there are none.
    [[nodiscard]] std::string encode() const;
    // Serializes only the marks that have changed since the last call.
    [[nodiscard]] std::string take_news();
    [[nodiscard]] std::uint64_t newest_generation() const {
        return newest_generation_;
    }

private:
    std::map<std::uint64_t, wire::CheckpointMark> marks_;
    std::set<std::uint64_t> changed_;
    std::uint64_t newest_generation_ = 0;
};

}  // namespace ddl::core
