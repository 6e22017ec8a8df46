#include "run/output/old_rounds.hpp"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <optional>
#include <string_view>
#include <system_error>
#include <vector>

#include "base/text.hpp"
#include "os/leftovers.hpp"

namespace ddl::run {
namespace {

using std::filesystem::path;

std::vector<path> entries_of(const path& folder) {
    std::vector<path> entries;
    std::error_code error;
    for (std::filesystem::directory_iterator it(folder, error), end; !error && it != end; it.increment(error)) {
        entries.push_back(it->path());
    }
    return entries;
}

std::optional<std::int64_t> generation_of(const path& folder) {
    constexpr std::string_view kPrefix = "generation_";
    const std::string name = folder.filename();
    return name.starts_with(kPrefix) ? parse_integer(std::string_view(name).substr(kPrefix.size())) : std::nullopt;
}

// Returns the part of a log folder's name that identifies the node. The leading group rank is cut off, because it may
// change from round to round.
std::string node_of(const path& folder) {
    const std::string name = folder.filename();
    const std::size_t dash = name.find('-');
    return dash != std::string::npos && parse_integer(name.substr(0, dash)) ? name.substr(dash) : "";
}

// Lists the files that any process on this machine has open. An old log folder may still be in use: two agents on one
// host have the same node name, and a worker that is kept across a restart goes on writing to its first folder.
std::vector<std::string> open_files() {
    std::vector<std::string> files;
    std::error_code error;
    for (const path& process : entries_of("/proc")) {
        for (const path& descriptor : entries_of(process / "fd")) {
            files.push_back(std::filesystem::read_symlink(descriptor, error));
        }
    }
    return files;
}

bool holds_any(const path& folder, const std::vector<std::string>& files) {
    std::error_code error;
    const std::string start = std::filesystem::canonical(folder, error).string() + "/";
    return std::ranges::any_of(files, [&start](const std::string& file) { return file.starts_with(start); });
}

}  // namespace

void remove_earlier_rounds(const std::string& own_folder, std::size_t kept) {
    const path first_round = path(own_folder).parent_path();
    const std::string node = node_of(own_folder);
    std::map<std::int64_t, std::vector<path>> earlier;
    for (const path& round : entries_of(first_round.parent_path())) {
        const std::optional<std::int64_t> generation = generation_of(round);
        if (!generation || generation >= generation_of(first_round) || node.empty()) {
            continue;
        }
        for (const path& folder : entries_of(round)) {
            if (node_of(folder) == node) {
                earlier[*generation].push_back(folder);
            }
        }
    }
    const std::vector<std::string> in_use = earlier.size() > kept ? open_files() : std::vector<std::string>();
    for (; earlier.size() > kept; earlier.erase(earlier.begin())) {
        for (const path& folder : earlier.begin()->second) {
            if (!holds_any(folder, in_use)) {
                os::remove_private_directory(folder);
                ::rmdir(folder.parent_path().c_str());
            }
        }
    }
}

}  // namespace ddl::run
