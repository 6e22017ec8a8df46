#include "plan/launchers/ft_launcher_line.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/host_text.hpp"
#include "base/text.hpp"
#include "plan/config/config_tree.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/host_facts.hpp"
#include "plan/launchers/python_numbers.hpp"
#include "plan/quoted.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

constexpr char kFtDefault[] = "ft_launcher's default";

// ddlaunch uses these keys of the YAML file. Each stands for the flag of the same name with "ft_" in front.
constexpr auto kFtFileKeys =
    std::to_array<std::string_view>({"initial_rank_heartbeat_timeout", "rank_heartbeat_timeout",
                                     "rank_section_timeouts", "rank_out_of_section_timeout", "log_level", "segment"});

// Returns the `fault_tolerance` section of the YAML file, or nullptr. The section may be at any depth, so that it can
// be part of the training's own configuration file.
const ConfigNode* find_ft_section(const ConfigNode& node) {
    const auto own = std::ranges::find(node.items, "fault_tolerance", &ConfigNode::key);
    if (own != node.items.end()) {
        return own->kind == ConfigNode::Kind::kMap ? &*own : nullptr;
    }
    for (const ConfigNode& item : node.items) {
        if (const ConfigNode* section = find_ft_section(item)) {
            return section;
        }
    }
    return nullptr;
}

// Converts a YAML value to a flag's syntax. A map becomes "setup:600,step:None".
std::string as_flag_value(const ConfigNode& node) {
    std::vector<std::string> pairs;
    pairs.reserve(node.items.size());
    for (const ConfigNode& item : node.items) {
        pairs.push_back(item.key + ":" + item.text);
    }
    return node.kind == ConfigNode::Kind::kMap || !pairs.empty() ? join(pairs, ",") : node.text;
}

// Adds "key":seconds to the members of a JSON object, unless `text` means no limit.
Result<void> add_limit(std::vector<std::string>& members, std::string_view key, std::string_view text) {
    // A timeout of at least this length (31 years) means no limit. People write such numbers, or inf, for that.
    constexpr double kNeverSeconds = 1e9;
    const std::string word = lower_case(trim(text));
    if (word.empty() || word == "none" || word == "null") {
        return {};
    }
    const double seconds = python_float(word).value_or(0);
    if (!(seconds > 0)) {
        return fail(quoted(text) + " is not a number of seconds above 0, or none");
    }
    if (seconds < kNeverSeconds) {
        members.push_back("\"" + std::string(key) + "\":" + python_decimal(seconds));
    }
    return {};
}

Result<void> add_section_limits(std::vector<std::string>& members, std::string_view text) {
    std::vector<std::string> sections;
    for (const std::string_view pair : trim(text).empty() ? std::vector<std::string_view>() : split(text, ',')) {
        const std::size_t colon = pair.rfind(':');
        const std::string_view name = trim(pair.substr(0, colon));
        const bool needs_escapes = printable(name) != name || name.find_first_of("\"\\\t\n") != std::string_view::npos;
        if (colon == std::string_view::npos || name.empty() || needs_escapes) {
            return fail(quoted(pair) + " is not a section with its timeout; try setup:600,step:180");
        }
        if (Result<void> added = add_limit(sections, name, pair.substr(colon + 1)); !added) {
            return added;
        }
    }
    if (!sections.empty()) {
        members.push_back("\"sections\":{" + join(sections, ",") + "}");
    }
    return {};
}

// Translates ft_launcher's flags in several steps. Each step removes the flags that it uses from flags_, and the flags
// left at the end are reported as having no effect.
class FtLauncherLine {
public:
    FtLauncherLine(Requested requested, FtFlags flags, const ForeignFacts& facts)
        : requested_(std::move(requested)), flags_(std::move(flags)), facts_(facts) {
    }

    Result<Requested> open() {
        read_variables();
        for (const auto step :
             {&FtLauncherLine::read_file, &FtLauncherLine::check_restarts, &FtLauncherLine::place,
              &FtLauncherLine::pass_timeouts, &FtLauncherLine::plan_logs, &FtLauncherLine::note_rest}) {
            if (const Result<void> done = (this->*step)(); !done) {
                return unexpected(done.error());
            }
        }
        return std::move(requested_);
    }

private:
    // Removes the flag and returns it. The text and origin are empty if the flag was not given.
    Setting take(const std::string& name) {
        auto node = flags_.extract(name);
        return node ? std::move(node.mapped()) : Setting{};
    }

    void offer(Flag flag, Setting setting) {
        if (!requested_[flag]) {
            requested_.set(flag, std::move(setting));
        }
    }

    // Sets ddlaunch's `flag` from ft_launcher's flag `name`, unless the user has typed `flag` too.
    void pass_on(const std::string& name, Flag flag) {
        if (flags_.contains(name) && !requested_.is_typed(flag)) {
            requested_.set(flag, take(name));
        }
    }

    void read_variables() {
        for (const char* variable :
             {"PET_TERM_TIMEOUT", "PET_WORKERS_STOP_TIMEOUT", "PET_FT_CFG_PATH", "PET_FT_PER_CYCLE_APPLOG_PREFIX"}) {
            if (const std::string text(lookup(facts_.environment, variable).value); !text.empty()) {
                flags_.try_emplace(lower_case(std::string_view(variable).substr(4)), Setting{text, variable, false});
            }
        }
    }

    Result<void> read_file() {
        flags_.erase("ft_ignore_missing_cfg");
        const Setting path = take("ft_cfg_path");
        if (path.origin.empty()) {
            return {};
        }
        const Result<std::string> text = facts_.read_file(path.text);
        const Result<const DdlYamlModule*> yaml = facts_.yaml ? facts_.yaml() : fail("YAML support is not available");
        if (!text || !yaml) {
            return fail(path.origin + ": " + (text ? yaml.error() : text.error()).message);
        }
        const Result<ConfigNode> root = read_yaml(**yaml, *text, path.text);
        if (!root) {
            return unexpected(root.error());
        }
        if (const ConfigNode* section = find_ft_section(*root)) {
            read_section(*section, path.text);
        } else {
            flags_.emplace("ft_cfg_path", Setting{"", path.text + " (it has no section fault_tolerance)"});
        }
        return {};
    }

    void read_section(const ConfigNode& section, const std::string& file) {
        for (const ConfigNode& entry : section.items) {
            if (entry.kind != ConfigNode::Kind::kNull) {
                const std::string prefix = std::ranges::count(kFtFileKeys, entry.key) > 0 ? "ft_" : "unused_";
                const std::string origin = file_line(file, entry.line) + ": " + printable(entry.key);
                flags_.try_emplace(prefix + entry.key, Setting{as_flag_value(entry), origin, false, true});
            }
        }
    }

    Result<void> check_restarts() {
        if (const Setting policy = take("ft_restart_policy"); !policy.origin.empty() && policy.text != "any-failed") {
            return fail(policy.origin + ": " + quoted(policy.text) +
                        " is not supported, because ddlaunch restarts all workers when one fails, as ft_launcher 0.6 "
                        "does; use any-failed, without NVIDIA's in-process restart");
        }
        if (const Setting segment = take("ft_segment"); !segment.origin.empty() && python_int(segment.text) != 1) {
            return fail(segment.origin + ": " + quoted(segment.text) +
                        " is not supported, because ddlaunch does not choose nodes by their NVLink domain; remove it, "
                        "and let the scheduler place the nodes");
        }
        return {};
    }

    Result<void> place() {
        const Setting method = take("ft_rdzv_impl");
        if (!method.origin.empty() && method.text != "barrier" && method.text != "legacy") {
            return fail(method.origin + ": " + quoted(method.text) + " is neither barrier nor legacy");
        }
        offer(Flag::kRdzvBackend, {"c10d", kFtDefault, false});
        const NodeRange nodes = parse_node_range(requested_.text(Flag::kNnodes)).value_or(NodeRange{});
        if (nodes.max == 1 || requested_.text(Flag::kRdzvBackend) == "static") {
            return {};
        }
        meet_at_master();
        if (nodes.min < nodes.max && method.text != "legacy") {
            Setting count = requested_[Flag::kNnodes].value_or(Setting{});
            count.text = std::to_string(nodes.min);
            requested_.notes.push_back(count.origin + ": the job trains on " + count.text +
                                       " of its nodes, and the others are spares, as under ft_launcher 0.6; to train "
                                       "on all, add --ft-rdzv-impl=legacy");
            requested_.set(Flag::kNnodes, std::move(count));
        }
        return {};
    }

    // Unlike torchrun, ft_launcher uses --master-addr and --master-port as the c10d endpoint if none is given.
    void meet_at_master() {
        const std::optional<Setting> address = requested_[Flag::kMasterAddr];
        const std::optional<Setting> port = requested_[Flag::kMasterPort];
        const bool is_c10d = requested_.text(Flag::kRdzvBackend) == "c10d";
        if (!is_c10d || !requested_.text(Flag::kRdzvEndpoint).empty() || (!address && !port)) {
            return;
        }
        Setting endpoint = address ? *address : *port;
        const std::string host = address ? address->text : "127.0.0.1";
        endpoint.text = (is_ipv6(host) ? "[" + host + "]" : host) + ":" + (port ? port->text : "29500");
        requested_.set(Flag::kRdzvEndpoint, std::move(endpoint));
        requested_.unset(Flag::kMasterAddr);
        requested_.unset(Flag::kMasterPort);
    }

    Result<void> pass_timeouts() {
        pass_on("workers_stop_timeout", Flag::kRestartGrace);
        pass_on("term_timeout", Flag::kShutdownTimeout);
        // Without this default, a restart could wait for the whole shutdown timeout of 1800 s while a rank is saving.
        offer(Flag::kRestartGrace, {"15", kFtDefault, false});
        offer(Flag::kShutdownTimeout, {"1800", kFtDefault, false});
        std::vector<std::string> members;
        for (const auto& [name, key] : {std::pair{"ft_initial_rank_heartbeat_timeout", "initial_heartbeat"},
                                        std::pair{"ft_rank_heartbeat_timeout", "heartbeat"},
                                        std::pair{"ft_rank_out_of_section_timeout", "out_of_section"}}) {
            const Setting limit = take(name);
            if (const Result<void> added = add_limit(members, key, limit.text); !added) {
                return fail(limit.origin + ": " + added.error().message);
            }
        }
        const Setting sections = take("ft_rank_section_timeouts");
        if (const Result<void> added = add_section_limits(members, sections.text); !added) {
            return fail(sections.origin + ": " + added.error().message);
        }
        requested_.environment.push_back(
            {std::string(kFtTimeoutsVariable), "{" + join(members, ",") + "}", "ft_launcher"});
        return {};
    }

    Result<void> plan_logs() {
        // Maps Python's other level names and numbers to ddlaunch's levels.
        const std::map<std::string, std::string> levels = {{"dbg", "debug"},      {"10", "debug"},   {"20", "info"},
                                                           {"warn", "warning"},   {"30", "warning"}, {"40", "error"},
                                                           {"critical", "error"}, {"50", "error"}};
        if (const auto level = flags_.find("ft_log_level"); level != flags_.end()) {
            const std::string name = lower_case(level->second.text);
            level->second.text = levels.contains(name) ? levels.at(name) : name;
            // Mark the level as not typed by the user, so that -q and -v override it.
            level->second.typed = false;
            pass_on("ft_log_level", Flag::kLogLevel);
        }
        if (const Setting prefix = take("ft_per_cycle_applog_prefix"); !prefix.text.empty()) {
            const std::size_t slash = prefix.text.rfind('/');
            const std::string folder = slash == std::string::npos ? "./" : prefix.text.substr(0, slash + 1);
            offer(Flag::kLogDir, {folder, prefix.origin, false});
            offer(Flag::kRedirects, {"3", prefix.origin, false});
            requested_.notes.push_back(prefix.origin + ": each rank's output goes to files of its own, below " +
                                       requested_.text(Flag::kLogDir));
        }
        return {};
    }

    Result<void> note_rest() {
        if (flags_.empty()) {
            return {};
        }
        std::vector<std::string> origins;
        origins.reserve(flags_.size());
        for (const auto& [name, setting] : flags_) {
            origins.push_back(setting.origin);
        }
        const std::string names = join(origins, ", ");
        if (requested_.is_on(Flag::kStrict)) {
            return fail("--strict: these would have no effect: " + names + "; remove these, or --strict");
        }
        requested_.notes.push_back("ignored (no effect): " + names + "; see ddlaunch ft_launcher --help");
        return {};
    }

    Requested requested_;
    FtFlags flags_;
    const ForeignFacts& facts_;
};

}  // namespace

Result<Requested> with_ft_flags(Requested requested, FtFlags flags, const ForeignFacts& facts) {
    return FtLauncherLine(std::move(requested), std::move(flags), facts).open();
}

}  // namespace ddl::plan
