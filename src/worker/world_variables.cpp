#include "worker/world_variables.hpp"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <list>

#include "base/host_text.hpp"
#include "base/text.hpp"

namespace ddl::worker {

using ddlaunch::EnvironmentError;

std::optional<std::string> variable(const char* name) {
    const char* value = std::getenv(name);
    return value == nullptr || *value == '\0' ? std::nullopt : std::optional<std::string>(value);
}

void set_variables(const std::vector<std::pair<std::string, std::string>>& variables) {
    struct Environment {
        std::list<std::string> texts;
        std::vector<char*> entries;
    };
    static auto* const all = new std::list<Environment>;
    auto& [texts, entries] = all->emplace_back();
    for (char** entry = environ; entry != nullptr && *entry != nullptr; ++entry) {
        entries.push_back(*entry);
    }
    for (const auto& [name, value] : variables) {
        const std::string start = name + "=";
        std::erase_if(entries, [&start](std::string_view entry) { return entry.starts_with(start); });
        entries.push_back(texts.emplace_back(start + value).data());
    }
    entries.push_back(nullptr);
    __atomic_store_n(&environ, entries.data(), __ATOMIC_RELEASE);
}

std::string text_of(const char* name) {
    return variable(name).value_or("");
}

bool any_of(const Names& names) {
    return std::any_of(names.begin(), names.end(), [](const char* name) { return variable(name).has_value(); });
}

std::int64_t number(const char* name, std::int64_t least, std::int64_t most) {
    const std::string text = text_of(name);
    const auto value = parse_integer(text);
    if (!value || *value < least || *value > most) {
        throw EnvironmentError(std::string(name) + "=" + text + " is not a number between " + std::to_string(least) +
                               " and " + std::to_string(most));
    }
    return *value;
}

std::int64_t number_or(const char* name, std::int64_t otherwise, std::int64_t least, std::int64_t most) {
    return variable(name) ? number(name, least, most) : otherwise;
}

int below(const char* rank, const char* size, int limit) {
    const auto value = static_cast<int>(number(rank, 0, INT32_MAX));
    if (value >= limit) {
        throw EnvironmentError(std::string(rank) + "=" + std::to_string(value) + " must be less than " + size + "=" +
                               std::to_string(limit));
    }
    return value;
}

void need_all(const Names& names, const char* advice) {
    std::vector<std::string> there;
    std::vector<std::string> missing;
    for (const char* name : names) {
        (variable(name) ? there : missing).emplace_back(name);
    }
    if (!missing.empty()) {
        throw EnvironmentError("the job's environment variables are incomplete: " + join(missing, ", ") + " missing, " +
                               join(there, ", ") + " set: " + advice);
    }
}

void take_ranks(const RankNames& names, ddlaunch::World& world) {
    world.launched = true;
    world.world_size = static_cast<int>(number(names.size, 1, INT32_MAX));
    world.rank = below(names.rank, names.size, world.world_size);
    world.local_world_size = static_cast<int>(number(names.local_size, 1, INT32_MAX));
    world.local_rank = below(names.local_rank, names.local_size, world.local_world_size);
    if (world.local_world_size > world.world_size) {
        throw EnvironmentError(std::string(names.local_size) + "=" + std::to_string(world.local_world_size) +
                               " is more than " + names.size + "=" + std::to_string(world.world_size));
    }
}

namespace {

// Brackets, blanks and a Windows line end come from files and from parts of an endpoint.
std::string master_host() {
    const std::string whole = text_of("MASTER_ADDR");
    std::string_view text = trim(whole);
    if (text.size() > 2 && text.front() == '[' && text.back() == ']' && is_ipv6(text.substr(1, text.size() - 2))) {
        text = text.substr(1, text.size() - 2);
    }
    if (!is_host(text)) {
        throw EnvironmentError("MASTER_ADDR: " + no_host(text) + ": set it to the host of rank 0");
    }
    return std::string(text);
}

}  // namespace

bool take_master(ddlaunch::World& world, const char* advice) {
    const Names names = {"MASTER_ADDR", "MASTER_PORT"};
    if (!any_of(names)) {
        return false;
    }
    need_all(names, advice);
    world.master_addr = master_host();
    world.master_port = static_cast<std::uint16_t>(number("MASTER_PORT", 1, UINT16_MAX));
    return true;
}

}  // namespace ddl::worker
