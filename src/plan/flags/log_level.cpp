#include "plan/flags/log_level.hpp"

#include "plan/quoted.hpp"

namespace ddl::plan {

Result<LogLevel> choose_log_level(const Requested& requested) {
    const bool short_one_typed = requested.is_typed(Flag::kQuiet) || requested.is_typed(Flag::kVerbose);
    if (requested[Flag::kLogLevel] && (requested.is_typed(Flag::kLogLevel) || !short_one_typed)) {
        const std::string& text = requested[Flag::kLogLevel]->text;
        for (const LogLevel level : {LogLevel::kDebug, LogLevel::kInfo, LogLevel::kWarning, LogLevel::kError}) {
            if (text == name_of(level)) {
                return level;
            }
        }
        return fail(quoted(text) + " is not one of debug, info, warning, error");
    }
    if (requested.is_on(Flag::kVerbose)) {
        return LogLevel::kDebug;
    }
    return requested.is_on(Flag::kQuiet) ? LogLevel::kWarning : LogLevel::kInfo;
}

}  // namespace ddl::plan
