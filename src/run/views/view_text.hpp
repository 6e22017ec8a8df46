// Texts that several views of a job need: times for people, and users' text made safe for each format.
//
// Pure. Whatever bytes come in, valid UTF-8 without control characters comes out.
#pragma once

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>

namespace ddl::run {

// A text or a number that goes into filled(), for the time of that call.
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

// Each "{}" of the pattern is replaced by the next filling.
[[nodiscard]] std::string filled(std::string_view pattern, std::initializer_list<Filling> fillings);

[[nodiscard]] std::string span_text(std::int64_t milliseconds);  // "7s", "3m 05s", "2h 10m", "4d 03h"

[[nodiscard]] std::string plain_text(std::string_view text);
[[nodiscard]] std::string string_literal(std::string_view text);  // with quotes, for JSON and Prometheus alike
[[nodiscard]] std::string xml_text(std::string_view text);

}  // namespace ddl::run
