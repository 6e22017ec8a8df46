// Defines how ddlaunch's store tells a client that it is refused permanently.
//
// The store sends one unencrypted line and closes the connection. The worker library reports that line as an error at
// once. If the connection were closed without the line, the library would connect again.
#pragma once

#include <string_view>

namespace ddl::wire {

// The line begins with this text, which is followed by the reason and a newline.
inline constexpr std::string_view kStoreRefusal = "refused: ";

// The worker library's first request asks for this key, by which the store recognises the library. Other unencrypted
// clients are not sent the refusal line, because they would mistake it for a reply.
inline constexpr std::string_view kGreetingKey = "/\r\n\r\n";

}  // namespace ddl::wire
