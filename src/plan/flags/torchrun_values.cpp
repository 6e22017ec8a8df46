#include "plan/flags/torchrun_values.hpp"

#include <algorithm>
#include <tuple>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "plan/flags/asked.hpp"
#include "plan/launchers/python_numbers.hpp"
#include "plan/quoted.hpp"
#include "plan/rendezvous/meeting.hpp"

namespace ddl::plan {

namespace {

void replace_text(Requested& requested, Flag flag, std::string text) {
    Setting setting = requested[flag].value_or(Setting{});
    setting.text = std::move(text);
    requested.set(flag, std::move(setting));
}

// Rewrites a flag's value to plain digits if it consists of numbers that Python's int() accepts, such as " 2", "1_000"
// or the range "1 : 4".
void respell_numbers(Requested& requested, Flag flag) {
    const std::string text = requested.text(flag);
    std::vector<std::string> numbers;
    for (const std::string_view part : split(text, ':')) {
        const std::optional<std::int64_t> number = python_int(part);
        if (!number) {
            return;
        }
        numbers.push_back(std::to_string(*number));
    }
    if (!numbers.empty()) {
        replace_text(requested, flag, join(numbers, ":"));
    }
}

// Lowers a flag's value to `most`, with a note, if it is larger. People write numbers like 999999999 for "no limit".
void reduce(Requested& requested, Flag flag, int most) {
    if (parse_integer(requested.text(flag)).value_or(0) > most) {
        requested.notes.push_back(Asked(requested).origin(flag) + ": reduced to its maximum, " + std::to_string(most));
        replace_text(requested, flag, std::to_string(most));
    }
}

std::vector<Flag> unused_by_torchrun(const Requested& requested) {
    const NodeRange nodes = parse_node_range(requested.text(Flag::kNnodes)).value_or(NodeRange{});
    if (requested.is_on(Flag::kStandalone) && (nodes.min == 1 || requested.is_typed(Flag::kStandalone))) {
        return {Flag::kRdzvBackend, Flag::kRdzvEndpoint, Flag::kRdzvId,
                Flag::kMasterAddr,  Flag::kMasterPort,   Flag::kNodeRank};
    }
    if (requested[Flag::kRdzvBackend] && requested.text(Flag::kRdzvBackend) != "static") {
        return {Flag::kMasterAddr, Flag::kMasterPort, Flag::kNodeRank};
    }
    if (!requested.text(Flag::kRdzvEndpoint).empty()) {
        return {Flag::kMasterAddr, Flag::kMasterPort, Flag::kLocalAddr};
    }
    // torchrun runs a single node without --master-port as if --standalone were given.
    if (nodes.max == 1 && !requested[Flag::kMasterPort]) {
        return {Flag::kRdzvId, Flag::kMasterAddr, Flag::kNodeRank};
    }
    return {Flag::kLocalAddr};
}

bool is_readable(Flag flag, const std::string& text) {
    if (flag == Flag::kLocalAddr) {
        return parse_host(text).has_value();
    }
    if (flag == Flag::kRdzvId) {
        return text.empty() || parse_job_id(text).has_value();
    }
    Requested alone;
    alone.set(flag, {text, spelling(flag)});
    Asked asked(alone);
    std::ignore = read_meeting(asked);
    return !asked.error();
}

void drop_unreadable(Requested& requested, Flag flag) {
    const std::string text = requested.text(flag);
    if (requested[flag] && !is_readable(flag, text)) {
        requested.notes.push_back(Asked(requested).origin(flag) + ": " + quoted(text) +
                                  " is not valid, but is ignored here, as by torchrun");
        requested.unset(flag);
    }
}

void drop_unknown_settings(Requested& requested) {
    const std::string text = requested.text(Flag::kRdzvConf);
    std::vector<std::string> known;
    const KeyValues pairs = parse_rdzv_conf(text) ? KeyValues() : parse_key_values(text).value_or(KeyValues());
    for (const auto& [key, value] : pairs) {
        const std::string pair = concat({key, "=", value});
        const Result<RdzvConf> alone = parse_rdzv_conf(pair);
        if (alone || std::ranges::count(rdzv_conf_keys(), key, &RdzvConfKey::name) > 0) {
            known.push_back(pair);
        } else {
            requested.notes.push_back("ignored in " + Asked(requested).origin(Flag::kRdzvConf) + ": " +
                                      alone.error().message);
        }
    }
    if (known.size() < pairs.size()) {
        replace_text(requested, Flag::kRdzvConf, join(known, ","));
    }
}

}  // namespace

Requested with_torchrun_values(Requested requested) {
    for (const Flag flag : {Flag::kNnodes, Flag::kNprocPerNode, Flag::kNodeRank, Flag::kMasterPort, Flag::kMaxRestarts,
                            Flag::kShutdownTimeout}) {
        respell_numbers(requested, flag);
    }
    if (trim(requested.text(Flag::kLocalAddr)).empty()) {
        requested.unset(Flag::kLocalAddr);
    }
    if (requested.is_on(Flag::kStrict)) {
        return requested;
    }
    reduce(requested, Flag::kMaxRestarts, kLargestRestartLimit);
    reduce(requested, Flag::kShutdownTimeout, kLongestGraceSeconds);
    drop_unknown_settings(requested);
    // With --worker-store, the master's address is used even if there is an endpoint, so nothing is dropped.
    if (!requested[Flag::kWorkerStore]) {
        for (const Flag flag : unused_by_torchrun(requested)) {
            drop_unreadable(requested, flag);
        }
    }
    return requested;
}

}  // namespace ddl::plan
