// Any text as a config file: an error names the line, and what is taken can be written and read again.
#include <string_view>

#include "fuzz_target.hpp"
#include "plan/config/config_file.hpp"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const std::string_view input(reinterpret_cast<const char*>(data), size);
    auto lines = ddl::plan::parse_config(input, "f");
    if (!lines) {
        ddl::fuzz::promise(lines.error().message.starts_with("f:"), "an error names the line");
        return 0;
    }
    const auto text = ddl::plan::config_text(*lines);
    if (!text) {
        return 0;  // both kinds of quotes and a need for some
    }
    auto again = ddl::plan::parse_config(*text, "g");
    ddl::fuzz::promise(again.has_value(), "what was written can be read");
    for (auto* read : {&*lines, &*again}) {
        for (auto& line : *read) {
            line.line = 0;
        }
    }
    ddl::fuzz::promise(*lines == *again, "and says the same");
    return 0;
}
