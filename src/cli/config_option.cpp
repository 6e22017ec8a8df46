#include "cli/config_option.hpp"

#include "base/small_file.hpp"
#include "plan/config/config_file.hpp"

namespace ddl::cli {

Result<void> add_config_file(plan::Requested& requested, const std::vector<std::string>& environment) {
    const std::optional<plan::Setting>& named = requested[plan::Flag::kConfig];
    if (!named || named->text.empty()) {
        return {};
    }
    const std::string path = named->text;
    const Result<std::string> text = read_small_file(path);
    return text ? plan::add_config(requested, *text, path, environment)
                : fail(named->origin + ": " + text.error().message);
}

}  // namespace ddl::cli
