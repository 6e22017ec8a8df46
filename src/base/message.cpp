#include "base/message.hpp"

#include <utility>

#include "base/concat.hpp"

namespace ddl {

std::string UserMessage::line() const {
    std::string text = concat({what, what.empty() || why.empty() ? "" : ": ", why});
    for (const std::string* part : {&outcome, &remedy}) {
        text += concat({text.empty() || part->empty() ? "" : "; ", *part});
    }
    return text;
}

UserMessage with_remedy_at_end(std::string_view line, std::size_t remedy_bytes) {
    constexpr std::string_view kSeparator = "; ";
    if (remedy_bytes > 0 && remedy_bytes < line.size()) {
        const std::string_view front = line.substr(0, line.size() - remedy_bytes);
        if (front.ends_with(kSeparator)) {
            return {.what = std::string(front.substr(0, front.size() - kSeparator.size())),
                    .remedy = std::string(line.substr(front.size()))};
        }
    }
    return {std::string(line)};
}

unexpected<Error> fail_with_remedy(std::string what, std::string remedy) {
    const UserMessage message{.what = std::move(what), .remedy = std::move(remedy)};
    return unexpected<Error>(Error{.message = message.line(), .remedy_bytes = message.remedy.size()});
}

UserMessage message_of(const Error& error) {
    return with_remedy_at_end(error.message, error.remedy_bytes);
}

}  // namespace ddl
