// Lets a request or a note that holds a line for the user say how many bytes at the end of that line are its remedy.
//
// Pure. The length follows the encoded struct, where an older reader ignores it. An older writer sends none.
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

// Returns 0 if no length follows the struct.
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
