// Any text as the value of --preload, and as the beginning of a script.
#include <string>

#include "fuzz_target.hpp"
#include "plan/program/preload.hpp"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const std::string input(reinterpret_cast<const char*>(data), size);
    if (const auto listed = ddl::plan::parse_preload(input)) {
        ddl::fuzz::promise(listed->modules.find_first_of(" /;\n") == std::string::npos, "a list has only module names");
    }
    ddl::plan::LaunchPlan plan;
    plan.workers = 2;
    plan.preload.allowed = true;
    plan.program.argv = {"python", "train.py"};
    const auto is_preloaded = [&plan](const std::string& script) {
        const auto read = [&script](const std::string& path) {
            return path == "python" ? "\177ELF" : script;
        };
        return ddl::plan::prepare_preload(plan, {}, read).has_value();
    };
    const bool may_import = input.find("import ") != std::string::npos || input.find("from ") != std::string::npos;
    ddl::fuzz::promise(may_import || !is_preloaded(input), "a script without imports starts no preloader");
    ddl::fuzz::promise(is_preloaded(input + "\nimport torch"), "no text hides an import behind it");
    return 0;
}
