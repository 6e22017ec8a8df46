// Endpoints, ports and networks. No resolver and no system call: a host is text until net looks it up.
#include <algorithm>

#include "base/host_text.hpp"
#include "base/loopback.hpp"
#include "base/node_list.hpp"
#include "base/text.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/quoted.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

constexpr int kMaxPort = 65'535;

Result<std::uint16_t> parse_port(std::string_view text) {
    const std::optional<std::int64_t> port = parse_integer(text);
    if (!port || *port < 0 || *port > kMaxPort || !std::all_of(text.begin(), text.end(), is_digit)) {
        return fail(quoted(text) + " is not a port (0 to 65535)");
    }
    return static_cast<std::uint16_t>(*port);
}

// Hosts files know "h0", not "h0.".
std::string_view without_last_dot(std::string_view host) {
    return host.size() > 1 && host.back() == '.' ? host.substr(0, host.size() - 1) : host;
}

Result<Endpoint> with_port(std::string_view host, std::string_view port_text) {
    const Result<std::uint16_t> port = parse_port(trim(port_text));
    if (!port) {
        return unexpected(port.error());
    }
    return Endpoint{std::string(host), *port};
}

Result<Endpoint> parse_bracketed(std::string_view text, std::uint16_t default_port) {
    const std::size_t close = text.find(']');
    const std::string_view host = text.substr(1, close == std::string_view::npos ? close : close - 1);
    const std::string_view rest = close == std::string_view::npos ? "?" : text.substr(close + 1);
    if (!is_ipv6(host) || (!rest.empty() && rest.front() != ':')) {
        return fail(quoted(text) + " is not an IPv6 endpoint; try [fd00::1]:29400");
    }
    return rest.empty() ? Result<Endpoint>(Endpoint{std::string(host), default_port}) : with_port(host, rest.substr(1));
}

// torchrun splits at the last colon, so fd00::1:5000 has a port although it is a whole address too.
Result<Endpoint> parse_bare_ipv6(std::string_view text, std::uint16_t default_port) {
    const std::size_t colon = text.rfind(':');
    const std::string_view front = text.substr(0, colon);
    const std::string_view back = text.substr(colon + 1);
    if (is_ipv6(front) && !back.empty() && parse_port(back)) {
        return with_port(front, back);
    }
    if (!is_ipv6(text)) {
        return fail(quoted(text) + " is not HOST:PORT; try h0:29400 or [fd00::1]:29400");
    }
    return Endpoint{std::string(text), default_port};
}

Result<Endpoint> read_endpoint(std::string_view text, std::uint16_t default_port) {
    if (text.starts_with('[')) {
        return parse_bracketed(text, default_port);
    }
    if (std::count(text.begin(), text.end(), ':') > 1) {
        return parse_bare_ipv6(text, default_port);
    }
    const std::size_t colon = text.find(':');
    const std::string_view host = without_last_dot(trim(text.substr(0, colon)));
    if (!is_host(host)) {
        const Result<std::uint16_t> port = parse_port(colon == std::string_view::npos ? "" : text.substr(colon + 1));
        return fail(no_host(host) + "; try h0:" + std::to_string(port.value_or(default_port)));
    }
    if (colon == std::string_view::npos) {
        return Endpoint{std::string(host), default_port};
    }
    if (trim(text.substr(colon + 1)).empty()) {
        return fail(quoted(text) + " has no port after the colon; try " + host_and_port(host, default_port));
    }
    return with_port(host, text.substr(colon + 1));
}

// ---- what people write instead ------------------------------------------------------------------------------------

// "$HOST:29500" in single quotes or in a file that no shell reads.
bool has_variable(std::string_view text) {
    return text.find('$') != std::string_view::npos || text.find("{{") != std::string_view::npos ||
           text.find('`') != std::string_view::npos;
}

// "n[1-4]:29500", as SLURM_JOB_NODELIST has it, with the first of the names alone: "n1:29500".
std::optional<std::string> first_of_node_list(std::string_view text) {
    const std::size_t open = text.find('[');
    const std::size_t close = text.rfind(']');
    if (open == std::string_view::npos || open == 0 || close == std::string_view::npos || text[open - 1] == ',') {
        return std::nullopt;
    }
    const std::size_t colon = text.find(':', close);
    const Result<std::vector<std::string>> names = expand_node_list(text.substr(0, colon), kMaxNodes);
    const bool found = names && !names->empty() && is_host(names->front());
    return found
               ? std::optional(names->front() + std::string(colon == std::string_view::npos ? "" : text.substr(colon)))
               : std::nullopt;
}

// "http://h0:29400/", "<h0>", "user@h0", "\"h0\"": the host and port in it.
std::string_view without_decoration(std::string_view text) {
    if (const std::size_t scheme = text.find("://"); scheme != std::string_view::npos) {
        text.remove_prefix(scheme + 3);
    }
    text = text.substr(0, text.find('/'));
    text = text.substr(text.find('@') + 1);  // npos + 1 is 0
    constexpr std::string_view kAround = "<>\"'(){}; \t\r\n";
    const std::size_t first = text.find_first_not_of(kAround);
    return first == std::string_view::npos ? "" : text.substr(first, text.find_last_not_of(kAround) - first + 1);
}

// The reason and the text to type for what is no host; nullopt where nobody can tell what was meant.
std::optional<std::string> explain(std::string_view text) {
    if (has_variable(text)) {
        return quoted(text) +
               " contains an unexpanded variable; use double quotes in the shell, or write the host's name";
    }
    if (const std::optional<std::string> first = first_of_node_list(text)) {
        return quoted(text) + " is a list of nodes, but the endpoint must be one node; try " + *first;
    }
    return std::nullopt;
}

std::string explain_endpoint(std::string_view text, std::uint16_t default_port, const std::string& reason) {
    if (const std::optional<std::string> known = explain(text)) {
        return *known;
    }
    const std::string_view port = text.starts_with(':') ? text.substr(1) : text;
    if (text.empty() || text == ":" || parse_port(port)) {  // a port alone
        return quoted(text) + " has no host; try h0:" + std::to_string(parse_port(port).value_or(default_port));
    }
    const std::string_view inner = without_decoration(text);
    const Result<Endpoint> meant = read_endpoint(inner, default_port);
    return inner != text && meant ? quoted(text) + " is not HOST:PORT; try " + host_and_port(meant->host, meant->port)
                                  : reason;
}

Result<std::string> parse_network(std::string_view text) {
    const std::size_t slash = text.find('/');
    const std::string_view address = text.substr(0, slash);
    const int bits = is_ipv4(address) ? 32 : is_ipv6(address) ? 128 : -1;
    const std::optional<std::int64_t> length =
        slash == std::string_view::npos ? std::optional<std::int64_t>(bits) : parse_integer(text.substr(slash + 1));
    if (bits < 0 || !length || *length < 0 || *length > bits) {
        return fail(quoted(text) + " is not an address or a network; try 10.0.0.0/8 or any");
    }
    return std::string(text);
}

}  // namespace

Result<Endpoint> parse_endpoint(std::string_view text, std::uint16_t default_port) {
    text = trim(text);
    if (text.find(',') != std::string_view::npos && !first_of_node_list(text)) {
        return fail(quoted(text) + " is a list, but one endpoint is needed; try the first of them");
    }
    Result<Endpoint> endpoint = read_endpoint(text, default_port);
    return endpoint ? endpoint : fail(explain_endpoint(text, default_port, endpoint.error().message));
}

Result<std::vector<Endpoint>> parse_endpoints(std::string_view text, std::uint16_t default_port) {
    if (first_of_node_list(text)) {
        return fail(*explain(trim(text)));
    }
    const std::vector<std::string_view> parts = split(text, ',');
    if (parts.size() > kMaxEndpoints) {
        return fail(quoted(text) + " lists " + std::to_string(parts.size()) + " endpoints; try at most " +
                    std::to_string(kMaxEndpoints));
    }
    const Result<Endpoint> last = parse_endpoint(parts.back(), default_port);
    std::vector<Endpoint> endpoints;
    for (const std::string_view part : parts) {
        Result<Endpoint> endpoint = parse_endpoint(part, last ? last->port : default_port);
        if (!endpoint) {
            return unexpected(endpoint.error());
        }
        if (std::find(endpoints.begin(), endpoints.end(), *endpoint) != endpoints.end()) {
            return fail(quoted(text) + " names " + host_and_port(endpoint->host, endpoint->port) +
                        " twice; leave one of them out");
        }
        endpoints.push_back(std::move(*endpoint));
    }
    return endpoints;
}

Result<std::string> parse_host(std::string_view text) {
    text = trim(text);
    const bool bracketed = text.size() > 2 && text.front() == '[' && text.back() == ']';
    const std::string_view host = bracketed ? text.substr(1, text.size() - 2) : without_last_dot(text);
    if (is_ipv6(host) || (!bracketed && is_host(host))) {
        return std::string(host);
    }
    if (const std::optional<std::string> known = explain(text)) {
        return fail(*known);
    }
    const std::string_view first = text.substr(0, text.find(','));
    const Result<Endpoint> meant = read_endpoint(without_decoration(first), 1);
    return fail(quoted(text) + " is not a host name or an address without a port; try " +
                (meant ? meant->host : "h0 or 10.0.0.1"));
}

bool is_numeric_address(std::string_view host) {
    return is_ipv4(host) || is_ipv6(host);
}

bool is_loopback_host(std::string_view host) {
    return is_loopback(host);
}

Result<PortRange> parse_port_range(std::string_view text) {
    const std::vector<std::string_view> parts = split(text, '-');
    const Result<int> first = parse_count(trim(parts.front()), 1, kMaxPort);
    const Result<int> last = parse_count(trim(parts.back()), 1, kMaxPort);
    if (parts.size() > 2 || !first || !last) {
        return fail(quoted(text) + " is neither a port nor a range of ports; try 29500 or 29500-29599");
    }
    if (*first > *last) {
        return fail(quoted(text) + " has its minimum above its maximum; try " + std::to_string(*last) + "-" +
                    std::to_string(*first));
    }
    return PortRange{static_cast<std::uint16_t>(*first), static_cast<std::uint16_t>(*last)};
}

Result<std::vector<std::string>> parse_networks(std::string_view text) {
    if (trim(text) == "any") {
        return std::vector<std::string>{"any"};
    }
    std::vector<std::string> networks;
    for (const std::string_view part : split(text, ',')) {
        Result<std::string> network = parse_network(trim(part));
        if (!network) {
            return unexpected(network.error());
        }
        networks.push_back(std::move(*network));
    }
    return networks;
}

}  // namespace ddl::plan
