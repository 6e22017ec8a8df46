#include "plan/schedulers/mpi_environment.hpp"

#include "base/mpi_family.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/host_facts.hpp"

namespace ddl::plan {

namespace {

Result<int> number(const std::vector<std::string>& environment, std::string_view name, int least, int most) {
    const Result<int> count = parse_count(lookup(environment, name).value, least, most);
    return count ? count : fail(std::string(name) + ": " + count.error().message);
}

// An empty variable is as good as none.
bool is_set(const std::vector<std::string>& environment, const char* name) {
    return name != nullptr && !lookup(environment, name).value.empty();
}

Result<void> read_local_size(const MpiFamily& family, const std::vector<std::string>& environment,
                             MpiProcess& process) {
    for (const MpiLocalNames& names : family.on_a_node) {
        if (is_set(environment, names.size)) {
            const int most = process.size > 0 ? process.size : kMaxWorkersPerNode;
            const Result<int> local = number(environment, names.size, 1, most);
            if (!local) {
                return unexpected(local.error());
            }
            process.local_size = *local;
            process.by_starter = names.by_mpirun;
            return {};
        }
    }
    return {};
}

Result<std::optional<MpiProcess>> read_place(const MpiFamily& family, const std::vector<std::string>& environment) {
    MpiProcess process{family.launcher, family.one_per_node, family.rank, family.size == nullptr ? "" : family.size};
    int highest = kMaxNodes * kMaxWorkersPerNode;
    process.size = 0;
    if (family.size != nullptr) {
        const Result<int> size = number(environment, family.size, 1, highest);
        if (!size) {
            return unexpected(size.error());
        }
        process.size = *size;
        highest = *size - 1;
    }
    const Result<int> rank = number(environment, family.rank, 0, highest);
    if (!rank) {
        return unexpected(rank.error());
    }
    process.rank = *rank;
    process.by_starter = false;
    if (const Result<void> local = read_local_size(family, environment, process); !local) {
        return unexpected(local.error());
    }
    return process;
}

Result<std::optional<MpiProcess>> read_family(const MpiFamily& family, const std::vector<std::string>& environment) {
    const bool has_rank = is_set(environment, family.rank);
    const bool has_size = is_set(environment, family.size);
    if (!has_rank && (!has_size || lookup(environment, family.size).value == "1")) {
        return std::nullopt;
    }
    if (!has_rank || (!has_size && family.size != nullptr)) {
        const std::string there = has_rank ? family.rank : family.size;
        const std::string missing = has_rank ? family.size : family.rank;
        return fail(missing + ": is not set, though " + there + " is; pass on both variables, or neither");
    }
    return read_place(family, environment);
}

}  // namespace

Result<std::optional<MpiProcess>> read_mpi(const std::vector<std::string>& environment) {
    for (const MpiFamily& family : kMpiFamilies) {
        Result<std::optional<MpiProcess>> found = read_family(family, environment);
        if (!found || *found) {
            return found;
        }
    }
    return std::nullopt;
}

}  // namespace ddl::plan
