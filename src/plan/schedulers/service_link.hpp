// Recognizes the variables NAME_PORT=tcp://ADDRESS:PORT that Kubernetes sets in a pod for each Service in its
// namespace.
//
// Such a variable is neither the value of a flag nor a typing mistake, even if NAME begins with PET_ or DDL_.
#pragma once

#include <string_view>

namespace ddl::plan {

[[nodiscard]] constexpr bool is_service_link(std::string_view name, std::string_view value) {
    return name.ends_with("_PORT") &&
           (value.starts_with("tcp://") || value.starts_with("udp://") || value.starts_with("sctp://"));
}

}  // namespace ddl::plan
