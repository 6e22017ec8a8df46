#include "core/live/checkpoint_marks.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

namespace ddl::core {

bool CheckpointMarks::merge(const wire::CheckpointMark& mark) {
    if (!mark.is_later_than(find(mark.name))) {
        return false;
    }
    marks_[mark.name] = mark;
    changed_.insert(mark.name);
    newest_generation_ = std::max(newest_generation_, mark.generation);
    if (marks_.size() > kMaxMarks) {
        marks_.erase(std::ranges::min_element(marks_, {}, [](const auto& entry) {
            return std::tuple(entry.second.run == 0, entry.second.generation, entry.second.sequence);
        }));
    }
    return marks_.contains(mark.name);
}

bool CheckpointMarks::merge(std::string_view encoded) {
    bool has_news = false;
    while (const auto mark = wire::decode_mark(encoded)) {
        has_news = merge(*mark) || has_news;
        encoded.remove_prefix(wire::kMarkBytes);
    }
    return has_news;
}

wire::CheckpointMark CheckpointMarks::find(std::uint64_t name) const {
    const auto found = marks_.find(name);
    return found == marks_.end() ? wire::CheckpointMark() : found->second;
}

std::string CheckpointMarks::encode() const {
    std::string encoded;
    for (const auto& [name, mark] : marks_) {
        encoded += wire::encode_mark(mark);
    }
    return encoded;
}

std::string CheckpointMarks::take_news() {
    std::string encoded;
    for (const std::uint64_t name : std::exchange(changed_, {})) {
        encoded += wire::encode_mark(find(name));
    }
    return encoded;
}

}  // namespace ddl::core
