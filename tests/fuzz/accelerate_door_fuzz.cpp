// Any text as accelerate's configuration, any words as its command line: what is let through has a program and
// variables with names, and a refusal has a reason.
//
// The words are lines; behind an empty line is what the file holds, as YAML and as JSON.
#include <string>
#include <string_view>
#include <vector>

#include "base/text.hpp"
#include "fuzz_target.hpp"
#include "plan/launchers/accelerate_line.hpp"
#include "run/launch.hpp"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const std::string_view input(reinterpret_cast<const char*>(data), size);
    const std::size_t end = input.find("\n\n");
    const std::string file(end == std::string_view::npos ? "distributed_type: NO\n" : input.substr(end + 2));
    for (const char* name : {"--config_file=c.yaml", "--config_file=c.json"}) {
        std::vector<std::string> words = {name};
        for (const std::string_view word : ddl::split(input.substr(0, end), '\n')) {
            words.emplace_back(word);
        }
        const auto read = [&file](const std::string&) {
            return ddl::Result<std::string>(file);
        };
        const auto requested = ddl::plan::through_accelerate(words, {{}, read, "/here", ddl::run::yaml_module});
        if (!requested) {
            ddl::fuzz::promise(!requested.error().message.empty(), "a refusal has a reason");
            continue;
        }
        ddl::fuzz::promise(requested->is_on(ddl::plan::Flag::kHelp) || !requested->program.empty(),
                           "there is a program");
        for (const ddl::plan::Variable& variable : requested->environment) {
            ddl::fuzz::promise(!variable.name.empty() && variable.name.find('=') == std::string::npos, "a name is one");
        }
    }
    return 0;
}
