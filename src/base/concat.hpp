// Concatenates strings, usually the pieces of a message.
//
// One call compiles to less code than a chain of operator+, and it also accepts string_views.
#pragma once

#include <initializer_list>
#include <string>
#include <string_view>

namespace ddl {

[[nodiscard]] std::string concat(std::initializer_list<std::string_view> parts);

}  // namespace ddl
