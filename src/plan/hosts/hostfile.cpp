#include "plan/hosts/hostfile.hpp"

#include <algorithm>
#include <iterator>
#include <map>
#include <numeric>
#include <optional>
#include <set>

#include "base/host_text.hpp"
#include "base/text.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/quoted.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

constexpr std::string_view kDigits = "0123456789";
constexpr std::string_view kInNames = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_.-";

struct Line {
    HostSlots entry;
    std::string_view rest;  // behind the digits
};

std::string_view without_blanks_in_front(std::string_view text) {
    return text.substr(std::min(text.find_first_not_of(' '), text.size()));
}

// "Slots = 4" and what follows the digits; no digits: there is no such setting here.
struct HostSetting {
    std::string key;  // in lower case, with _ for -
    std::string_view digits;
    std::string_view rest;
};
HostSetting first_setting(std::string_view text) {
    const std::size_t key_end = std::min(text.find_first_of(" ="), text.size());
    std::string key = underscored(lower_case(text.substr(0, key_end)));
    const std::string_view equals = without_blanks_in_front(text.substr(key_end));
    if (!equals.starts_with('=')) {
        return {};
    }
    const std::string_view value = without_blanks_in_front(equals.substr(1));
    const std::string_view digits = value.substr(0, value.find_first_not_of(kDigits));
    std::string_view rest = value.substr(digits.size());
    if (rest.starts_with(".0")) {  // spreadsheets write 4 as 4.0
        rest.remove_prefix(std::min(rest.find_first_not_of('0', 1), rest.size()));
    }
    return {std::move(key), digits, rest};
}

// What other tools' lists of hosts look like, and the same here.
unexpected<Error> no_slots(std::string_view text, std::string_view host, bool has_most) {
    const std::size_t colon = host.find(':');
    const std::string_view number = colon == std::string_view::npos ? "" : host.substr(colon + 1);
    const std::string name(host.substr(0, colon));
    if (has_most) {
        return fail(quoted(text) + " gives only a maximum number of workers; expected " + printable(host) + " slots=N");
    }
    if (!number.empty() && number.find_first_not_of(kDigits) == std::string_view::npos && check_host_name(name)) {
        return fail(quoted(text) + " is in MPICH's format; expected " + name + " slots=" + std::string(number));
    }
    if (host.find_first_of("[,*") != std::string_view::npos) {
        return fail(quoted(text) +
                    " is a list; put each host on its own line, as HOST slots=N (scontrol show hostnames expands "
                    "Slurm's lists)");
    }
    if (host.size() == text.size() && check_host_name(host)) {
        return fail(quoted(text) + " has no slot count; expected " + std::string(host) + " slots=N");
    }
    return fail(quoted(text) + " is not a host; expected HOST slots=N" + unexpected_character(text));
}

// HOST, blanks, slots=DIGITS; what follows the digits is let through, and Open MPI's max_slots=DIGITS in front.
Result<Line> parse_line(std::string_view text) {
    const std::string_view host = text.substr(0, text.find(' '));
    HostSetting setting = first_setting(without_blanks_in_front(text.substr(host.size())));
    const bool has_most = setting.key == "max_slots" && !setting.digits.empty();
    if (has_most) {
        setting = first_setting(without_blanks_in_front(setting.rest));
    }
    if (setting.key != "slots" || setting.digits.empty()) {
        return no_slots(text, host, has_most);
    }
    if (const Result<void> named = check_host_name(host); !named) {
        return unexpected(named.error());
    }
    const std::int64_t count = parse_integer(setting.digits).value_or(kMaxWorkersPerNode + 1);
    if (count > kMaxWorkersPerNode) {
        return fail("slots=" + std::string(setting.digits) + " is too many; expected at most " +
                    std::to_string(kMaxWorkersPerNode));
    }
    Line line{{std::string(host), std::vector<int>(static_cast<std::size_t>(count))}, setting.rest};
    std::iota(line.entry.slots.begin(), line.entry.slots.end(), 0);
    return line;
}

const HostSlots* find_host(const std::vector<HostSlots>& hosts, std::string_view name) {
    const auto found =
        std::find_if(hosts.begin(), hosts.end(), [name](const HostSlots& entry) { return entry.host == name; });
    return found == hosts.end() ? nullptr : &*found;
}

Result<int> parse_slot(std::string_view text, const HostSlots& host) {
    const std::optional<std::int64_t> slot = parse_integer(text);
    if (text.empty() || text.find_first_not_of(kDigits) != std::string_view::npos || !slot) {
        return fail(quoted(text) + " is not a slot of " + host.host +
                    "; expected HOST:N,N,... without ranges or blanks");
    }
    if (std::find(host.slots.begin(), host.slots.end(), *slot) == host.slots.end()) {
        return fail(host.host + " has no slot " + std::string(text) + "; it has " + std::to_string(host.slots.size()) +
                    " of them, counted from 0");
    }
    return static_cast<int>(*slot);
}

// A filter has @ between hosts, so USER@HOST is named by its host alone.
Result<const HostSlots*> known_host(const std::vector<HostSlots>& pool, const std::string& name) {
    if (const HostSlots* host = find_host(pool, name)) {
        return host;
    }
    const HostSlots* host = nullptr;
    std::vector<std::string> names;
    for (const HostSlots& entry : pool) {
        names.push_back(without_user(entry.host));
        if (names.back() == name && host != nullptr) {
            return fail(quoted(name) + " matches both " + host->host + " and " + entry.host +
                        " in the hostfile; a filter cannot tell them apart");
        }
        host = names.back() == name ? &entry : host;
        if (!name.empty() && entry.host.starts_with(name + "@")) {
            return fail(quoted(name) + " is a user name in the hostfile, but in a filter @ separates hosts; try " +
                        names.back() + " alone");
        }
    }
    if (host != nullptr) {
        return host;
    }
    const std::optional<std::string> nearest = nearest_name(name, names);
    return fail(quoted(name) + " is not in the hostfile; " +
                (nearest ? "did you mean " + *nearest + "?" : "expected HOST or HOST:N,N,... with @ between hosts"));
}

using Named = std::map<std::string, std::set<int>>;

Result<void> add_node(const std::vector<HostSlots>& pool, std::string_view node, Named& named) {
    const std::size_t colon = node.find(':');
    const Result<const HostSlots*> host = known_host(pool, std::string(node.substr(0, colon)));
    if (!host) {
        return unexpected(host.error());
    }
    std::set<int>& slots = named[(*host)->host];
    if (colon == std::string_view::npos) {
        slots.insert((*host)->slots.begin(), (*host)->slots.end());
        return {};
    }
    for (const std::string_view text : split(node.substr(colon + 1), ',')) {
        const Result<int> slot = parse_slot(text, **host);
        if (!slot) {
            return unexpected(slot.error());
        }
        slots.insert(*slot);
    }
    return {};
}

Result<std::vector<HostSlots>> filtered(const std::vector<HostSlots>& pool, std::string_view filter, bool keep_named) {
    Named named;
    for (const std::string_view node : split(filter, '@')) {
        if (const Result<void> added = add_node(pool, node, named); !added) {
            return unexpected(added.error());
        }
    }
    std::vector<HostSlots> left;
    for (const HostSlots& entry : pool) {
        HostSlots kept{entry.host, {}};
        const auto known = named.find(entry.host);
        std::copy_if(entry.slots.begin(), entry.slots.end(), std::back_inserter(kept.slots),
                     [&](int slot) { return (known != named.end() && known->second.contains(slot)) == keep_named; });
        if (!kept.slots.empty()) {
            left.push_back(std::move(kept));
        }
    }
    return left;
}

bool is_name(std::string_view text) {
    return !text.empty() && text.front() != '-' && text.front() != '.' &&
           text.find_first_not_of(kInNames) == std::string_view::npos;
}

}  // namespace

std::string without_user(const std::string& host) {
    return host.substr(host.find('@') + 1);  // npos + 1 is 0
}

Result<void> check_host_name(std::string_view text) {
    const std::size_t at = text.find('@');
    const std::string_view host = at == std::string_view::npos ? text : text.substr(at + 1);
    const bool sound_user = at == std::string_view::npos || is_name(text.substr(0, at));
    return sound_user && is_host(host)
               ? Result<void>()
               : fail(quoted(text) +
                      " is not a valid host; expected HOST or USER@HOST, by name or address, without a port" +
                      unexpected_character(text));
}

Result<Hostfile> parse_hostfile(std::string_view text, const std::string& name) {
    Hostfile file;
    std::set<std::string> seen;
    int number = 0;
    for (const std::string_view whole : typed_lines(text)) {
        ++number;
        const std::string where = name + ":" + std::to_string(number) + ": ";
        const std::string plain = with_plain_blanks(whole);
        const std::string_view content = trim(plain);
        if (content.empty() || content.front() == '#') {
            continue;
        }
        Result<Line> line = parse_line(content);
        if (!line) {
            return fail(where + line.error().message);
        }
        if (!seen.insert(line->entry.host).second) {
            return fail(where + quoted(line->entry.host) + " is named twice; expected each host once");
        }
        const std::string_view rest = without_blanks_in_front(line->rest);
        if (!rest.empty() && rest.front() != '#' && first_setting(rest).key != "max_slots") {
            file.warnings.push_back(where + quoted(rest) + " after the number of slots is ignored");
        }
        file.hosts.push_back(std::move(line->entry));
    }
    return file.hosts.empty() ? Result<Hostfile>(fail(name + ": names no host; expected lines HOST slots=N"))
                              : Result<Hostfile>(std::move(file));
}

std::optional<std::vector<HostSlots>> parse_node_file(std::string_view text) {
    std::vector<HostSlots> hosts;
    std::map<std::string, std::size_t, std::less<>> places;
    for (const std::string_view whole : typed_lines(text)) {
        const std::string plain = with_plain_blanks(whole.substr(0, whole.find('#')));
        std::vector<std::string_view> words = split(plain, ' ');
        std::erase(words, "");
        if (words.empty()) {
            continue;
        }
        const bool has_queue = words.size() >= 3 && words[2].find('@') != std::string_view::npos;
        const Result<int> count = has_queue ? parse_count(words[1], 1, kMaxWorkersPerNode) : Result<int>(1);
        if ((words.size() > 1 && !has_queue) || !count || !check_host_name(words.front())) {
            return std::nullopt;
        }
        const auto [place, is_new] = places.try_emplace(std::string(words.front()), hosts.size());
        if (is_new) {
            hosts.push_back({place->first, {}});
        }
        std::vector<int>& slots = hosts[place->second].slots;
        const std::size_t before = slots.size();
        slots.resize(before + static_cast<std::size_t>(*count));
        std::iota(slots.begin() + static_cast<std::ptrdiff_t>(before), slots.end(), static_cast<int>(before));
        if (std::ssize(slots) > kMaxWorkersPerNode || std::ssize(hosts) > kMaxNodes) {
            return std::nullopt;
        }
    }
    return hosts.empty() ? std::nullopt : std::optional(std::move(hosts));
}

Result<std::vector<HostSlots>> include_hosts(const std::vector<HostSlots>& pool, std::string_view filter) {
    return filtered(pool, filter, true);
}

Result<std::vector<HostSlots>> exclude_hosts(const std::vector<HostSlots>& pool, std::string_view filter) {
    return filtered(pool, filter, false);
}

Result<std::vector<std::string>> hosts_of_mpi(std::string_view text, const std::string& file) {
    std::vector<std::string> hosts;
    int number = 0;
    std::set<std::string> seen;
    for (const std::string_view whole : typed_lines(text)) {
        ++number;
        const std::string plain = with_plain_blanks(whole);
        const std::string_view line = plain;
        const std::string_view entry = trim(line.substr(0, line.find('#')));
        const std::string_view word = entry.substr(0, entry.find_first_of(" \t"));
        const bool ipv6 = std::count(word.begin(), word.end(), ':') > 1;
        const std::string host(ipv6 ? word : word.substr(0, word.find(':')));
        if (entry.empty() || !seen.insert(host).second) {
            continue;
        }
        if (const Result<void> named = check_host_name(host); !named) {
            return fail(file + ":" + std::to_string(number) + ": " + named.error().message);
        }
        hosts.push_back(host);
    }
    return hosts;
}

}  // namespace ddl::plan
