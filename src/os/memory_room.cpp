#include "os/memory_room.hpp"

#include <algorithm>
#include <limits>
#include <optional>

#include "base/text.hpp"
#include "os/cgroup.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

constexpr std::int64_t kUnlimitedMemory = std::numeric_limits<std::int64_t>::max();

struct MemoryFiles {
    const char* limit;
    const char* usage;
    std::string_view stat_prefix;
};

// The number behind the first word of a line.
std::optional<std::int64_t> labelled_amount(std::string_view text, const std::string& label) {
    for (const std::string_view line : split(text, '\n')) {
        if (line.starts_with(label + ' ')) {
            return parse_integer(split(trim(line.substr(label.size())), ' ').front());
        }
    }
    return std::nullopt;
}

std::int64_t room_below(std::int64_t limit, std::int64_t used) {
    return limit - limit / 10 - used;
}

std::int64_t room_in_groups(const std::vector<std::string>& groups, const MemoryFiles& files) {
    std::int64_t room = kUnlimitedMemory;
    for (const std::string& group : groups) {
        const auto text_of = [&group](const char* name) {
            return read_whole(group + "/" + name).value_or("");
        };
        const auto limit = parse_integer(trim(text_of(files.limit)));
        if (!limit) {
            continue;
        }
        const std::string stat = text_of("memory.stat");
        const std::string prefix(files.stat_prefix);
        const std::int64_t cached = labelled_amount(stat, prefix + "active_file").value_or(0) +
                                    labelled_amount(stat, prefix + "inactive_file").value_or(0);
        const std::int64_t usage = parse_integer(trim(text_of(files.usage))).value_or(0);
        room = std::min(room, room_below(*limit, std::max<std::int64_t>(usage - cached, 0)));
    }
    return room;
}

}  // namespace

std::uint64_t memory_room(std::string_view meminfo, std::string_view mountinfo, std::string_view cgroup) {
    const auto total = labelled_amount(meminfo, "MemTotal:");
    const auto available = labelled_amount(meminfo, "MemAvailable:");
    const std::vector<std::string> version2 = group_and_parents(own_group_directory(mountinfo, cgroup));
    const std::int64_t room =
        std::min({total && available ? 1024 * room_below(*total, *total - *available) : kUnlimitedMemory,
                  room_in_groups(version2, {"memory.max", "memory.current", ""}),
                  room_in_groups(version2, {"memory.high", "memory.current", ""}),
                  room_in_groups(group_and_parents(own_memory_group_directory(mountinfo, cgroup)),
                                 {"memory.limit_in_bytes", "memory.usage_in_bytes", "total_"})});
    return static_cast<std::uint64_t>(std::max<std::int64_t>(room, 0));
}

std::uint64_t memory_room() {
    return memory_room(read_whole("/proc/meminfo").value_or(""), read_whole("/proc/self/mountinfo").value_or(""),
                       read_whole("/proc/self/cgroup").value_or(""));
}

}  // namespace ddl::os
