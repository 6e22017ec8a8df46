// JsonReader fills a struct from a parsed JSON object, in the forms that wire/json_archive.hpp describes.
//
// The caller passes it to fields(), and then asks error(). It ignores keys that it does not know, and never throws.
#pragma once

#include <algorithm>
#include <limits>
#include <optional>
#include <set>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include <nlohmann/json.hpp>

#include "wire/json_archive.hpp"

namespace ddl::wire {

class JsonReader {
public:
    using json = nlohmann::json;

    JsonReader(const json& object, JsonMode mode) : object_(object), mode_(mode) {
    }

    template <class T>
    void operator()(std::string_view name, T& value) {
        if (!error_.empty()) {
            return;
        }
        const auto found = object_.find(name);
        if (mode_ == JsonMode::kLenient) {
            if (T read = value; found != object_.end() && from_json(*found, read)) {
                value = std::move(read);
            }
        } else if (found == object_.end()) {
            error_ = "field " + std::string(name) + " is missing";
        } else if (!from_json(*found, value) && error_.empty()) {
            error_ = "field " + std::string(name) + " has a bad value";
        }
    }

    [[nodiscard]] const std::string& error() const {
        return error_;
    }

private:
    template <class T>
    bool from_json(const json& in, T& value) {
        if constexpr (requires { names_of(value); }) {
            const auto& names = names_of(value);
            const auto* text = in.get_ptr<const std::string*>();
            const auto found = std::find_if(names.begin(), names.end(),
                                            [&](std::string_view name) { return text != nullptr && *text == name; });
            value = static_cast<T>(found - names.begin());
            return found != names.end();
        } else if constexpr (std::is_enum_v<T>) {
            std::underlying_type_t<T> number = 0;
            const bool good = read_integer(in, number);
            value = static_cast<T>(number);
            return good;
        } else if constexpr (std::is_same_v<T, bool>) {
            value = in.is_boolean() && in.get<bool>();
            return in.is_boolean();
        } else if constexpr (std::is_integral_v<T>) {
            return read_integer(in, value);
        } else if constexpr (requires { typename T::Variant; }) {
            return in.is_object() && read_alternative(in, static_cast<typename T::Variant&>(value));
        } else {
            return read_object(in, value);
        }
    }
    template <class T>
    bool read_object(const json& in, T& value) {
        if (!in.is_object()) {
            return false;
        }
        JsonReader inner(in, mode_);
        fields(inner, value);
        error_ = inner.error();
        return error_.empty();
    }
    template <class... Kinds>
    bool read_alternative(const json& in, std::variant<Kinds...>& value) {
        return (
            (in.contains(type_name<Kinds>()) && from_json(in[type_name<Kinds>()], value.template emplace<Kinds>())) ||
            ...);
    }
    template <class T>
    bool read_integer(const json& in, T& value) const {
        if (in.is_number_unsigned()) {
            const auto number = in.get<std::uint64_t>();
            value = static_cast<T>(number);
            return std::in_range<T>(number) && (number <= kMaxInteger || mode_ == JsonMode::kExact);
        }
        const auto number = in.is_number_integer() ? in.get<std::int64_t>() : 0;
        value = static_cast<T>(number);
        return in.is_number_integer() && std::in_range<T>(number);
    }
    bool from_json(const json& in, std::string& value) {
        if (in.is_string()) {
            value = in.get_ref<const std::string&>();
            return true;
        }
        std::vector<std::uint8_t> bytes;
        const bool good = mode_ == JsonMode::kExact && from_json(in, bytes);
        value.assign(bytes.begin(), bytes.end());
        return good;
    }
    bool from_json(const json& in, Duration& value) {
        Duration::rep count = 0;
        const bool good = read_integer(in, count);
        value = Duration(count);
        return good;
    }
    bool from_json(const json& in, Instant& value) {
        Duration since_boot{};
        const bool good = from_json(in, since_boot);
        value = Instant(since_boot);
        return good;
    }
    template <class T>
    bool from_json(const json& in, std::optional<T>& value) {
        value.reset();
        return in.is_null() || from_json(in, value.emplace());
    }
    template <class T>
    bool from_json(const json& in, std::vector<T>& values) {
        if (!in.is_array()) {
            return false;
        }
        values.resize(in.size());
        std::size_t index = 0;
        return std::all_of(in.begin(), in.end(),
                           [&](const json& element) { return from_json(element, values[index++]); });
    }
    template <class T>
    bool from_json(const json& in, std::set<T>& values) {
        std::vector<T> list;
        const bool good = from_json(in, list);
        values = {list.begin(), list.end()};
        return good;
    }

    static constexpr std::uint64_t kMaxInteger = std::numeric_limits<std::int64_t>::max();
    const json& object_;
    JsonMode mode_;
    std::string error_;
};

}  // namespace ddl::wire
