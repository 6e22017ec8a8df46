#include "run/output/open_colour.hpp"

namespace ddl::run {
namespace {

constexpr std::size_t kMaxCodes = 128;  // more of them change nothing that can be seen

}  // namespace

void OpenColour::follow(std::string_view text) {
    for (std::size_t at = text.find('\x1b'); at != std::string_view::npos; at = text.find('\x1b', at + 1)) {
        const std::size_t end = text.substr(at).starts_with("\x1b[") ? text.find_first_not_of("0123456789;:", at + 2)
                                                                     : std::string_view::npos;
        if (end == std::string_view::npos || text[end] != 'm') {
            continue;  // no colour
        }
        const std::string_view parameters = text.substr(at + 2, end - at - 2);
        if (parameters.empty() || parameters[0] == '0' || parameters[0] == ';' || codes_.size() > kMaxCodes) {
            codes_.clear();  // an empty number is a zero, and a zero closes what was open
        }
        if (parameters.find_first_not_of("0;") != std::string_view::npos) {
            codes_ += text.substr(at, end + 1 - at);
        }
    }
}

}  // namespace ddl::run
