// Appends one number to an encoded request or note that holds a message for the user. The number says how many bytes at
// the end of that message are its remedy, which is the advice on what the user can do.
//
// The number follows the encoded struct, where an older reader ignores it. An older writer does not send it. This code
// does no I/O.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

#include "wire/word_codec.hpp"

namespace ddl::wire {

template <class Message>
[[nodiscard]] std::string encode_with_remedy_length(Message message, std::size_t remedy_bytes) {
    return encode_fields(std::move(message)) + encode_words({remedy_bytes});
}

// Returns the remedy's length that follows the encoded Message in `bytes`, or 0 if the writer has sent none.
template <class Message>
[[nodiscard]] std::size_t remedy_length_after(std::string_view bytes) {
    Message message;
    std::size_t remedy_bytes = 0;
    WordReader reader(bytes);
    reader("", message);
    reader("", remedy_bytes);
    return remedy_bytes;
}

}  // namespace ddl::wire
