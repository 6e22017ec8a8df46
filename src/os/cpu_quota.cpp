#include "os/cpu_quota.hpp"

#include <algorithm>
#include <optional>

#include "base/text.hpp"
#include "os/cgroup.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

double ratio(std::optional<std::int64_t> quota, std::optional<std::int64_t> period) {
    return quota && period && *quota > 0 && *period > 0 ? static_cast<double>(*quota) / static_cast<double>(*period)
                                                        : 0.0;
}

// 0 stands for no limit.
double smaller(double a, double b) {
    return a == 0 || b == 0 ? std::max(a, b) : std::min(a, b);
}

}  // namespace

double quota_in_cpu_max(std::string_view text) {
    const auto words = split(trim(text), ' ');
    return words.size() == 2 ? ratio(parse_integer(words[0]), parse_integer(words[1])) : 0.0;
}

double quota_in_cfs(std::string_view quota, std::string_view period) {
    return ratio(parse_integer(trim(quota)), parse_integer(trim(period)));
}

double cpu_quota(std::string_view mountinfo, std::string_view cgroup) {
    double quota = 0;
    for (const std::string& group : group_and_parents(own_group_directory(mountinfo, cgroup))) {
        quota = smaller(quota, quota_in_cpu_max(read_whole(group + "/cpu.max").value_or("")));
    }
    for (const std::string& group : group_and_parents(own_cpu_group_directory(mountinfo, cgroup))) {
        quota = smaller(quota, quota_in_cfs(read_whole(group + "/cpu.cfs_quota_us").value_or(""),
                                            read_whole(group + "/cpu.cfs_period_us").value_or("")));
    }
    return quota;
}

double cpu_quota() {
    return cpu_quota(read_whole("/proc/self/mountinfo").value_or(""), read_whole("/proc/self/cgroup").value_or(""));
}

}  // namespace ddl::os
