// Encodes a struct that has DDL_FIELDS as 64-bit words and length-prefixed strings. This code does no I/O.
//
// The format is meant for short messages between the ranks of a job, and between a rank and its agent. Members may be
// integers, enums, strings, vectors and other such structs. Decoding ignores what follows the last member.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "wire/fields.hpp"
#include "wire/words.hpp"

namespace ddl::wire {

class WordWriter {
public:
    template <class Field>
    void operator()(std::string_view name, Field& field) {
        if constexpr (std::is_integral_v<Field> || std::is_enum_v<Field>) {
            bytes += encode_words({static_cast<std::uint64_t>(field)});
        } else if constexpr (std::is_same_v<Field, std::string>) {
            bytes.append(encode_words({field.size()})).append(field);
        } else if constexpr (requires { field.size(); }) {
            bytes += encode_words({field.size()});
            for (auto& element : field) {
                (*this)(name, element);
            }
        } else {
            fields(*this, field);
        }
    }

    std::string bytes;
};

class WordReader {
public:
    explicit WordReader(std::string_view bytes) : rest_(bytes) {
    }

    template <class Field>
    void operator()(std::string_view name, Field& field) {
        if constexpr (std::is_integral_v<Field> || std::is_enum_v<Field>) {
            field = static_cast<Field>(take_word());
        } else if constexpr (std::is_same_v<Field, std::string>) {
            field = take_bytes(take_word());
        } else if constexpr (requires { field.size(); }) {
            for (std::uint64_t left = take_word(); left > 0 && is_whole_; --left) {
                (*this)(name, field.emplace_back());
            }
        } else {
            fields(*this, field);
        }
    }
    [[nodiscard]] bool is_whole() const {
        return is_whole_;
    }

private:
    std::string_view take_bytes(std::uint64_t size) {
        is_whole_ = is_whole_ && size <= rest_.size();
        const std::string_view bytes = rest_.substr(0, is_whole_ ? size : 0);
        rest_.remove_prefix(bytes.size());
        return bytes;
    }
    std::uint64_t take_word() {
        const std::string_view bytes = take_bytes(kWordBytes);
        return is_whole_ ? word_at(bytes, 0) : 0;
    }

    std::string_view rest_;
    bool is_whole_ = true;
};

template <class Message>
[[nodiscard]] std::string encode_fields(Message message) {
    WordWriter writer;
    writer("", message);
    return writer.bytes;
}

// Decodes what encode_fields() has written. Returns nullopt if the bytes end too early.
template <class Message>
[[nodiscard]] std::optional<Message> decode_fields(std::string_view bytes) {
    Message message;
    WordReader reader(bytes);
    reader("", message);
    return reader.is_whole() ? std::optional(std::move(message)) : std::nullopt;
}

}  // namespace ddl::wire
