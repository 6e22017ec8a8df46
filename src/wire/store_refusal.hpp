// How ddlaunch's store tells a client that it is refused for good.
//
// The store sends one line without encryption and closes the connection. The worker library reports the line at once,
// whereas it connects again after a connection that was only closed.
#pragma once

#include <string_view>

namespace ddl::wire {

inline constexpr std::string_view kStoreRefusal = "refused: ";  // the reason and a newline follow

// The worker library's first request asks for this key. Other plain clients get no line: they would take it for a
// reply.
inline constexpr std::string_view kGreetingKey = "/\r\n\r\n";

}  // namespace ddl::wire
