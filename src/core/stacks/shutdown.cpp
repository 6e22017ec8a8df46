#include "core/stacks/shutdown.hpp"

#include <algorithm>

#include "core/stacks/waits.hpp"

namespace ddl::core {
namespace {

// Whether a stack that begins with this frame belongs to the start of Python, to the script, or to the handling of the
// script's exception. Anything else that Python calls by itself is an exit handler or a destructor.
bool precedes_shutdown(const wire::Frame& outermost) {
    return outermost.function == "<module>" || outermost.function == "_run_module_as_main" ||
           outermost.file.starts_with("<frozen") || outermost.function.find("hook") != std::string::npos;
}

}  // namespace

bool any_waits_for_ranks(std::span<const wire::Frames> threads) {
    return std::ranges::any_of(threads, [](const wire::Frames& frames) { return wait_in(frames) != Wait::kNone; });
}

bool shows_shutdown(const std::vector<wire::Frames>& threads, bool is_finalizing) {
    // A deeper stack may have been cut off before its outermost frame.
    constexpr std::size_t kDeepest = 39;
    if (threads.empty() || any_waits_for_ranks(std::span(threads).subspan(1))) {
        return false;
    }
    const wire::Frames& main = threads.front();
    return main.empty() ? is_finalizing : main.size() <= kDeepest && !precedes_shutdown(main.back());
}

}  // namespace ddl::core
