// Result<T>: a value or one line that a user can act on.
//
// Every fallible function of src/ returns it; exceptions stop at the libraries that throw. The message says
// what, which, why and what to try: "rank 3: chdir /data: No such file or directory".
#pragma once

#include <cstddef>
#include <expected>
#include <string>
#include <utility>

namespace ddl {

struct Error {
    std::string message;
    bool is_missing = false;       // what was to be read is not there: a file, or the rest of a stream
    std::size_t remedy_bytes = 0;  // so many bytes at the end of `message` say what to do; see base/message.hpp

    friend bool operator==(const Error&, const Error&) = default;
};

template <class T>
using Result = std::expected<T, Error>;
using std::unexpected;

[[nodiscard]] inline unexpected<Error> fail(std::string message) {
    return unexpected<Error>(Error{std::move(message)});
}

}  // namespace ddl
