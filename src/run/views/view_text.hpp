// Text helpers that several views of a job share: readable durations, and escaping of users' text for each format.
//
// These functions do no I/O. The escaping functions turn any bytes into valid UTF-8 without control characters.
#pragma once

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>

namespace ddl::run {

// An argument of filled(), either a text or a number. It does not own the text, so it must not outlive that call.
class Filling {
public:
    Filling(const char* text) : text_(text) {
    }
    Filling(std::string_view text) : text_(text) {
    }
    Filling(const std::string& text) : text_(text) {
    }
    template <std::integral Number>
    Filling(Number number) : number_(static_cast<std::int64_t>(number)), is_number_(true) {
    }
    void append_to(std::string& text) const;

private:
    std::string_view text_;
    std::int64_t number_ = 0;
    bool is_number_ = false;
};

// Returns `pattern` with each "{}" replaced by the next element of `fillings`.
[[nodiscard]] std::string filled(std::string_view pattern, std::initializer_list<Filling> fillings);

[[nodiscard]] std::string span_text(std::int64_t milliseconds);  // "7s", "3m 05s", "2h 10m", "4d 03h"

[[nodiscard]] std::string plain_text(std::string_view text);
// Returns the text escaped and in double quotes, valid both as a JSON string and as a Prometheus label value.
[[nodiscard]] std::string string_literal(std::string_view text);
[[nodiscard]] std::string xml_text(std::string_view text);

}  // namespace ddl::run
