// Serialises a value as columns of text, and reads it back. Only the files in this folder use it.
//
// Each field has a path, such as ".status.nodes.ranks.pid". The column for that path lists all values of the field in
// the order in which they occur. So a field's name is sent only once, however many ranks there are. A field that has no
// column is skipped. This code does no I/O.
#pragma once

#include <charconv>
#include <cmath>
#include <functional>
#include <utility>

#include "wire/agent_message_fields.hpp"
#include "wire/control/message.hpp"
#include "wire/job_status_members.hpp"

namespace ddl::wire::control {

// Returns the column for a field's path, or null if the field has none. ColumnArchive writes if Column is std::string,
// and reads if it is std::string_view.
template <class Column>
using FindColumn = std::function<Column*(const std::string& path)>;

template <class Column>
class ColumnArchive {
public:
    // When reading, pass the size of the whole input as `text_bytes`. It limits how much memory decoded lists may take.
    explicit ColumnArchive(FindColumn<Column> find, std::size_t text_bytes = 0)
        : find_(std::move(find)), room_(64 * text_bytes) {
    }

    void operator()(std::string_view name, auto& value) {
        path_.append(1, '.').append(name);
        visit(value);
        path_.resize(path_.size() - name.size() - 1);
    }
    [[nodiscard]] bool is_intact() const {
        return is_intact_;
    }

private:
    static constexpr bool kWrites = std::is_same_v<Column, std::string>;

    template <class T>
    void visit(T& value) {
        if constexpr (std::is_integral_v<T> || std::is_enum_v<T>) {
            auto number = static_cast<std::int64_t>(value);
            cell(number);
            value = static_cast<T>(number);
            is_intact_ = is_intact_ && static_cast<std::int64_t>(value) == number;
        } else if constexpr (requires { members(*this, value); }) {
            members(*this, value);
        } else {
            using wire::fields;
            fields(*this, value);
        }
    }
    template <class T>
    void visit(std::optional<T>& value) {
        if (std::int64_t is_set = value ? 1 : 0; cell(is_set) && is_set != 0) {
            visit(value ? *value : value.emplace());
        }
    }
    template <class T>
    void visit(std::vector<T>& values) {
        std::int64_t count = std::ssize(values);
        if (!cell(count)) {
            return;
        }
        if (!kWrites) {
            is_intact_ = is_intact_ && static_cast<std::size_t>(count) <= room_ / sizeof(T);
            values.resize(is_intact_ ? static_cast<std::size_t>(count) : 0);
            room_ -= values.size() * sizeof(T);
        }
        for (T& value : values) {
            visit(value);
        }
    }
    template <class... T>
    void visit(std::variant<T...>& value) {
        const std::array<std::string_view, sizeof...(T)> names = kind_names(value);
        std::string name(names.at(value.index()));
        visit(name);
        auto next = names.begin();
        ((name == *next++ ? (*this)(name, kWrites ? std::get<T>(value) : value.template emplace<T>()) : void()), ...);
    }
    void visit(Duration& value) {
        std::int64_t count = value.count();
        cell(count);
        value = Duration(count);
    }
    void visit(double& value) {
        constexpr std::int64_t kMaxExact = std::int64_t{1} << 50;
        std::int64_t millionths = std::llround(value * 1e6);
        cell(millionths);
        value = static_cast<double>(std::clamp(millionths, -kMaxExact, kMaxExact)) / 1e6;
    }
    void visit(std::string& value) {
        cell(value);
    }

    bool cell(auto& value) {
        Column* const column = find_(path_);
        if (column != nullptr) {
            transfer(*column, value);
        }
        return column != nullptr;
    }
    static void transfer(std::string& column, std::int64_t value) {
        column.append(std::to_string(value)) += ',';
    }
    // Appends a string to a column. Commas, percent signs and all bytes that are not plain in a JSON string are written
    // as %xx. The result is plain ASCII, so it can be cut into chunks at any position.
    static void transfer(std::string& column, const std::string& value) {
        constexpr std::string_view kHex = "0123456789abcdef";
        for (const char c : value) {
            const auto byte = static_cast<unsigned char>(c);
            if (byte < ' ' || byte > '~' || c == ',' || c == '%' || c == '"' || c == '\\') {
                column.append({'%', kHex[byte / 16], kHex[byte % 16]});
            } else {
                column += c;
            }
        }
        column += ',';
    }
    void transfer(std::string_view& column, std::int64_t& value) {
        value = number(take(column), 10);
    }
    void transfer(std::string_view& column, std::string& value) {
        const std::string_view text = take(column);
        value.clear();
        for (std::size_t i = 0; i < text.size(); i += text[i] == '%' ? 3U : 1U) {
            value += text[i] == '%' ? static_cast<char>(number(text.substr(i + 1, 2), 16)) : text[i];
        }
    }
    std::string_view take(std::string_view& column) {
        const std::size_t comma = is_intact_ ? column.find(',') : std::string_view::npos;
        is_intact_ = comma != std::string_view::npos;
        return is_intact_ ? std::exchange(column, column.substr(comma + 1)).substr(0, comma) : "";
    }
    std::int64_t number(std::string_view text, int base) {
        std::int64_t value = 0;
        const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, base);
        is_intact_ = is_intact_ && error == std::errc() && end == text.data() + text.size();
        return value;
    }

    FindColumn<Column> find_;
    std::size_t room_;
    std::string path_;
    bool is_intact_ = true;
};

}  // namespace ddl::wire::control
