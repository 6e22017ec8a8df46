#include "wire/release.hpp"

#include "base/concat.hpp"
#include "base/text.hpp"
#include "ddlaunch/version.h"
#include "wire/agent_facts.hpp"

namespace ddl::wire {

std::string own_release() {
    return DDLAUNCH_VERSION;
}

UserMessage release_mismatch(std::string_view other, std::string_view release, std::string_view self) {
    constexpr std::size_t kMaxReleaseBytes = 40;
    const std::string theirs = printable(release.empty() ? kUnnamedRelease : release.substr(0, kMaxReleaseBytes));
    return {.what = concat({other, " runs ddlaunch ", theirs, ", but ", self, " runs ", own_release()}),
            .remedy = "install the same release on all nodes"};
}

}  // namespace ddl::wire
