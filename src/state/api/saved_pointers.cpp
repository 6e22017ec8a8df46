// Prints the warning that a program gets if it passes a struct with pointers to Checkpoints or Snapshots.
#include <atomic>
#include <string_view>

#include "base/concat.hpp"
#include "ddlaunch/detail/saved_values.hpp"
#include "ddlaunch/worker.hpp"
#include "worker/agent_notes.hpp"

namespace ddlaunch::detail {
namespace {

// Extracts the type's name from a __PRETTY_FUNCTION__ string. For a type Progress, g++ ends that string with "[with
// Type = Progress]", and Clang with "[Type = Progress]".
std::string_view type_in_signature(std::string_view signature) {
    constexpr std::string_view kLabel = "Type = ";
    if (const std::size_t label = signature.find(kLabel); label != std::string_view::npos) {
        signature.remove_prefix(label + kLabel.size());
    }
    return signature.substr(0, signature.rfind(']'));
}

bool may_be_rank_0() {
    try {
        return World::from_environment().rank == 0;
    } catch (const EnvironmentError&) {
        return true;  // the environment does not tell the rank, so every process warns
    }
}

}  // namespace

void warn_of_saved_pointers(const char* signature) {
    static std::atomic<bool> has_warned{false};
    if (has_warned.exchange(true) || !may_be_rank_0()) {
        return;
    }
    ddl::worker::tell_user(
        ddl::LogLevel::kWarning,
        ddl::concat({"the saved type `", type_in_signature(signature),
                     "` holds a pointer, which is invalid after a restart; what it points to is not saved. If the "
                     "program ignores that pointer or sets it again, specialise ddlaunch::kIsPlainData for the type to "
                     "turn this warning off"}));
}

}  // namespace ddlaunch::detail
