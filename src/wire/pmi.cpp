#include "wire/pmi.hpp"

#include <algorithm>

#include "base/text.hpp"

namespace ddl::wire {
namespace {

// Returns the position of the space that ends the line's first field. A backslash escapes the next character.
std::size_t end_of_pmi_field(std::string_view line) {
    std::size_t end = 0;
    while (end < line.size() && line[end] != ' ') {
        end += line[end] == '\\' ? 2U : 1U;
    }
    return std::min(end, line.size());
}

Result<std::optional<PmiRequest>> parse_pmi_line(std::string_view line) {
    constexpr std::size_t kQuoted = 40;
    if (!line.starts_with("cmd=") && !line.starts_with("mcmd=")) {
        return fail("\"" + printable(line.substr(0, kQuoted)) + "\" is not a PMI request");
    }
    PmiRequest request;
    while (!line.empty()) {
        const std::string_view field = line.substr(0, end_of_pmi_field(line));
        line.remove_prefix(std::min(field.size() + 1, line.size()));
        // Skip words that have no "=". They are part of the free-text message of an abort request.
        if (const std::size_t equals = field.find('='); equals != std::string_view::npos) {
            request.fields.emplace_back(field.substr(0, equals), field.substr(equals + 1));
        }
    }
    request.command = std::move(request.fields.front().second);
    request.fields.erase(request.fields.begin());
    return std::optional(std::move(request));
}

}  // namespace

std::string_view PmiRequest::operator[](std::string_view key) const {
    for (const auto& [name, value] : fields) {
        if (name == key) {
            return value;
        }
    }
    return {};
}

void PmiParser::feed(std::string_view bytes) {
    input_.erase(0, begin_);
    scanned_ -= std::exchange(begin_, 0);
    input_ += bytes;
}

Result<std::optional<PmiRequest>> PmiParser::next() {
    scanned_ = std::min(input_.find('\n', scanned_), input_.size());
    if (scanned_ - begin_ > kPmiMaxLine) {
        return fail("a PMI request is longer than " + std::to_string(kPmiMaxLine) + " bytes");
    }
    if (scanned_ == input_.size()) {
        return std::optional<PmiRequest>();
    }
    const std::string_view line = std::string_view(input_).substr(begin_, scanned_ - begin_);
    begin_ = ++scanned_;
    return parse_pmi_line(line);
}

}  // namespace ddl::wire
