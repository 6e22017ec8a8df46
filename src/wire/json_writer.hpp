// JsonWriter appends a value to a string as JSON, in the forms that wire/json_archive.hpp describes.
//
// It writes the text at once, without a tree of values, because a coordinator sends thousands of messages in one step.
// It never changes the value, although fields() passes it references that are not const.
#pragma once

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <type_traits>
#include <variant>
#include <vector>

#include "base/unicode.hpp"
#include "wire/json_archive.hpp"
#include "wire/json_text.hpp"

namespace ddl::wire {

class JsonWriter {
public:
    JsonWriter(std::string& out, JsonMode mode) : out_(out), mode_(mode) {
    }

    template <class T>
    void operator()(std::string_view name, T& value) {
        out_.append(out_.back() == '{' ? "\"" : ",\"").append(name).append("\":");
        write(value);
    }

    template <class T>
    void write(T& value) {
        if constexpr (requires { names_of(value); }) {
            write_text(names_of(value)[static_cast<std::size_t>(value)]);
        } else if constexpr (std::is_enum_v<T>) {
            out_ += std::to_string(static_cast<std::underlying_type_t<T>>(value));
        } else if constexpr (std::is_same_v<T, bool>) {
            out_ += value ? "true" : "false";
        } else if constexpr (std::is_integral_v<T>) {
            out_ += std::to_string(value);
        } else if constexpr (std::is_same_v<T, std::string>) {
            write_text(value);
        } else if constexpr (requires { typename T::Variant; }) {
            out_ += '{';
            std::visit([this]<class Kind>(Kind& one) { (*this)(type_name<Kind>(), one); },
                       static_cast<typename T::Variant&>(value));
            out_ += '}';
        } else {
            out_ += '{';
            fields(*this, value);
            out_ += '}';
        }
    }
    void write(Duration& value) {
        out_ += std::to_string(value.count());
    }
    void write(Instant& value) {
        out_ += std::to_string(value.time_since_epoch().count());
    }
    template <class T>
    void write(std::optional<T>& value) {
        if (value) {
            write(*value);
        } else {
            out_ += "null";
        }
    }
    template <class T>
    void write(std::vector<T>& values) {
        out_ += '[';
        for (T& value : values) {
            out_ += out_.back() == '[' ? "" : ",";
            write(value);
        }
        out_ += ']';
    }
    template <class T>
    void write(std::set<T>& values) {
        std::vector<T> list(values.begin(), values.end());
        write(list);
    }

private:
    void write_text(std::string_view text) {
        const auto is_plain = [](char c) {
            return c >= ' ' && c <= '~' && c != '"' && c != '\\';
        };
        if (std::all_of(text.begin(), text.end(), is_plain)) {
            out_.append(1, '"').append(text).append(1, '"');
        } else if (mode_ != JsonMode::kExact || is_utf8(text)) {
            out_ += json_string(text);
        } else {
            std::vector<std::uint8_t> bytes(text.begin(), text.end());
            write(bytes);
        }
    }

    std::string& out_;
    JsonMode mode_;
};

}  // namespace ddl::wire
