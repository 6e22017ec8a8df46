// Any text as a line of --debug-log: what is understood is written, and understood again as the same.
#include <string>
#include <string_view>

#include "../scenario/recorded.hpp"
#include "fuzz_target.hpp"

namespace {

using namespace ddl;

void there_and_back(std::string_view text) {
    if (const auto record = scenario::recorded<core::EventRecord>(text)) {
        const std::string written = core::record_line(*record);
        const auto again = scenario::recorded<core::EventRecord>(written);
        fuzz::promise(again && core::record_line(*again) == written, "a record is read back exactly");
    }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    there_and_back(text);
    const auto back = scenario::recorded<core::EventRecord>(
        core::record_line(core::EventRecord{{}, core::LinkDown{std::string(text)}}));
    fuzz::promise(back && std::get<core::LinkDown>(back->event).why == text, "any bytes survive");
    return 0;
}
