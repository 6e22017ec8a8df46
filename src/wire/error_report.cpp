#include "wire/error_report.hpp"

#include "base/unicode.hpp"

namespace ddl::wire {

std::string error_report(std::string_view message, std::string_view details, std::int64_t unix_seconds) {
    const std::string said = escape_for_json(message, kMaxReportedMessage);
    std::string report = R"({"message": {"message": ")" + said + R"(", "extraInfo": {)";
    if (!details.empty()) {  // a reader that finds a call stack shows nothing else
        report += R"("py_callstack": ")" + escape_for_json(details, kMaxReportedDetails) + "\\n" + said + R"(", )";
    }
    return report + R"("timestamp": ")" + std::to_string(unix_seconds) + R"("}}})";
}

}  // namespace ddl::wire
