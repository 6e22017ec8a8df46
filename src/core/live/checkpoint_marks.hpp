// The latest mark of each checkpoint directory that this agent has heard of (wire/checkpoint_mark.hpp).
//
// Owned by JobMemory. Pure. Marks may come in any order and any number of times.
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
    // Each training has one. Beyond this number the oldest is forgotten, but not the launch's id, which has no run.
    static constexpr std::size_t kMaxMarks = 32768;

    // Both return whether there was news. `encoded`: from another agent's encode().
    bool merge(const wire::CheckpointMark& mark);
    bool merge(std::string_view encoded);

    [[nodiscard]] wire::CheckpointMark find(std::uint64_t name) const;
    [[nodiscard]] std::string encode() const;  // empty if there is no mark
    [[nodiscard]] std::string take_news();     // the same for the marks that have changed since the last call
    [[nodiscard]] std::uint64_t newest_generation() const {
        return newest_generation_;
    }

private:
    std::map<std::uint64_t, wire::CheckpointMark> marks_;
    std::set<std::uint64_t> changed_;
    std::uint64_t newest_generation_ = 0;
};

}  // namespace ddl::core
