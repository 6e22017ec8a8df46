// Any text as the value of a flag, as a host and as the bytes of a saved file: what is taken keeps its limits, a
// refusal has a reason, and what is written is read again as it was.
#include <arpa/inet.h>

#include <algorithm>
#include <string>
#include <string_view>

#include "base/host_text.hpp"
#include "base/node_list.hpp"
#include "base/path_component.hpp"
#include "base/slurm_step.hpp"
#include "base/small_file.hpp"
#include "base/text.hpp"
#include "base/unicode.hpp"
#include "fuzz_target.hpp"
#include "net/address.hpp"
#include "plan/config/readable_text.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/hosts/hostfile.hpp"
#include "plan/launchers/python_numbers.hpp"
#include "plan/pasted_text.hpp"
#include "plan/rendezvous/rdzv_conf.hpp"
#include "plan/shell_words.hpp"
#include "plan/typed_text.hpp"

namespace {

using namespace ddl;

template <class T, class Holds>
void check(const Result<T>& value, const Holds& holds, const char* what) {
    fuzz::promise(value ? holds(*value) : !value.error().message.empty(), what);
}

void as_numbers(std::string_view text) {
    const auto is_within_a_day = [](Duration time) {
        return time >= Duration::zero() && time <= std::chrono::hours(24);
    };
    const auto is_range = [](plan::NodeRange range) {
        return 1 <= range.min && range.min <= range.max && range.max <= plan::kMaxNodes;
    };
    const auto are_exit_codes = [](const std::vector<int>& codes) {
        return std::all_of(codes.begin(), codes.end(), [](int code) { return code >= 0 && code <= 255; });
    };
    const auto has_eight = [](const auto& ranks) {
        return ranks.size() == 8;
    };
    const auto is_budget = [](const plan::RestartBudget& budget) {
        return budget.restarts >= 0 && (!budget.window || *budget.window > Duration::zero());
    };
    check(plan::parse_duration(text, 0, 86'400), is_within_a_day, "a duration keeps its limits");
    check(plan::parse_node_range(text), is_range, "a range of nodes keeps its limits");
    check(plan::parse_exit_codes(text), are_exit_codes, "exit codes are bytes");
    check(plan::parse_streams(text, 8), has_eight, "each rank has its streams");
    check(plan::parse_rank_filter(text, 8), has_eight, "each rank is shown or not");
    check(plan::parse_restart_budget(text), is_budget, "a budget is not negative");
    const auto integer = plan::python_int(text);
    fuzz::promise(!integer || plan::python_int(std::to_string(*integer)) == integer, "an integer comes back");
    static_cast<void>(plan::python_float(text));
    static_cast<void>(plan::parse_signals(text));
    static_cast<void>(plan::parse_port_range(text));
}

void as_hosts(const std::string& text) {
    in6_addr address{};
    const bool is_whole = text.find_first_of(std::string_view("\0%", 2)) == std::string::npos;
    fuzz::promise(!is_whole || is_ipv4(text) == (::inet_pton(AF_INET, text.c_str(), &address) == 1), "IPv4 as libc's");
    fuzz::promise(!is_whole || is_ipv6(text) == (::inet_pton(AF_INET6, text.c_str(), &address) == 1), "IPv6 as libc's");
    fuzz::promise(is_host(text) || !no_host(text).empty(), "a host or a reason");
    const auto are_endpoints = [](const std::vector<plan::Endpoint>& endpoints) {
        return !endpoints.empty() && endpoints.size() <= plan::kMaxEndpoints;
    };
    const auto are_networks = [](const std::vector<std::string>& networks) {
        return networks.front() == "any" || net::AddressSet::parse(networks).has_value();
    };
    check(plan::parse_endpoints(text, 29'400), are_endpoints, "endpoints have a limit");
    check(plan::parse_networks(text), are_networks, "the store understands the networks that the plan took");
    static_cast<void>(plan::parse_rdzv_conf(text));
    static_cast<void>(slurm_address(text, "n1"));
    static_cast<void>(plan::hosts_of_mpi(text, "f"));
    static_cast<void>(node_list_text(plan::parse_text_list(text)));
    const std::string folder = path_component(text);
    fuzz::promise(folder.size() <= 100 && folder.find('/') == std::string::npos && folder != "..", "one component");
}

void as_characters(const std::string& text) {
    const Result<std::string> decoded = text_of_file(text, "f");
    fuzz::promise(!decoded || decoded->find('\0') == std::string::npos, "a text has no zero byte");
    fuzz::promise(!decoded || text.ends_with(*decoded) || is_utf8(*decoded), "what is converted becomes UTF-8");
    const std::string shown = printable(text);
    fuzz::promise(printable(shown) == shown && shown.find_first_of("\a\b\r\n") == std::string::npos, "printable");
    fuzz::promise(plan::trim_typed(plan::trim_typed(text)) == plan::trim_typed(text), "trimmed once for all");
    fuzz::promise(plan::shell_split(plan::shell_word(text)) == std::vector{text}, "a quoted word is read as it was");
    static_cast<void>(plan::shell_split(text));
    static_cast<void>(plan::odd_line(text) + plan::why_pasted(text) + plan::why_pasted_at_edge(text));
    const std::string_view first = std::string_view(text).substr(0, text.size() / 2);
    const std::string_view second = std::string_view(text).substr(text.size() / 2);
    fuzz::promise(!natural_less(first, second) || !natural_less(second, first), "names have one order");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const std::string text(reinterpret_cast<const char*>(data), size);
    as_numbers(text);
    as_hosts(text);
    as_characters(text);
    return 0;
}
