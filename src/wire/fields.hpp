// DDL_FIELDS(Type, members...) makes a struct serialisable. It must list all members in the order of their declaration,
// and does not compile if one is missing.
//
// The macro defines fields(archive, value), which calls archive(name, member) for each member. The members' names are
// also their names in the wire format.
#pragma once

#include <algorithm>
#include <string_view>
#include <type_traits>

#define DDL_FIELDS(Type, ...)                                      \
    template <class Archive>                                       \
    void fields(Archive& archive, std::type_identity_t<Type>& v) { \
        auto& [__VA_ARGS__] = v;                                   \
        wire::name_fields(archive, #__VA_ARGS__, __VA_ARGS__);     \
    }

namespace ddl::wire {

// Calls archive(name, member) for each member. `names` lists their names in one string, such as "local_rank, pid".
void name_fields(auto& archive, std::string_view names, auto&... members) {
    const auto next_name = [&names] {
        const std::string_view name = names.substr(0, names.find(','));
        names.remove_prefix(std::min(names.size(), name.size() + 2));
        return name;
    };
    (archive(next_name(), members), ...);
}

template <class Archive, class Empty>
requires std::is_empty_v<Empty>
void fields(Archive& /*archive*/, Empty& /*v*/) {
}

}  // namespace ddl::wire
