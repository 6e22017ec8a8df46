// Any text as a file of variables: what is taken can be put into an environment.
#include <algorithm>
#include <string_view>

#include "fuzz_target.hpp"
#include "plan/config/env_file.hpp"
#include "plan/config/shell_value.hpp"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const std::string_view input(reinterpret_cast<const char*>(data), size);
    const auto variables = ddl::plan::parse_env_file(input, "f");
    if (!variables) {
        ddl::fuzz::promise(variables.error().message.starts_with("f:"), "an error names the line");
        return 0;
    }
    std::vector<std::string> environment;
    for (const auto& variable : *variables) {
        const auto expanded = ddl::plan::expand_variable(variable, environment);
        ddl::fuzz::promise(expanded || expanded.error().message.starts_with("f:"), "an error names the line");
        ddl::fuzz::promise(!variable.name.empty(), "a variable has a name");
        ddl::fuzz::promise(variable.name.find_first_of("= \t\n") == std::string::npos, "a name is one word");
        ddl::fuzz::promise(variable.value.find('\0') == std::string::npos, "a value ends where it seems to");
        ddl::fuzz::promise(variable.value.find('\n') == std::string::npos, "a value is of one line");
    }
    ddl::fuzz::promise(static_cast<std::size_t>(std::count(input.begin(), input.end(), '=')) >= variables->size(),
                       "every variable has its own equals sign");
    return 0;
}
