#include "plan/hosts/mpi_hostfile.hpp"

#include <algorithm>
#include <set>

#include "base/text.hpp"
#include "plan/hosts/hostfile.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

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
