#include "core/stacks/shutdown.hpp"

#include <algorithm>
#include <array>

#include "core/stacks/waits.hpp"

namespace ddl::core {
namespace {

// Whether a stack that begins with this frame belongs to the start of Python, to the script, or to the handling of the
// script's exception. Anything else that Python calls by itself is an exit handler or a destructor.
bool precedes_shutdown(const wire::Frame& outermost) {
    return outermost.function == "<module>" || outermost.function == "_run_module_as_main" ||
           outermost.file.starts_with("<frozen") || outermost.function.find("hook") != std::string::npos;
}

bool is_in_file(const wire::Frame& frame, std::string_view name) {
    return frame.file.substr(frame.file.rfind('/') + 1) == name;
}

// The threads and processes that PyTorch itself leaves behind are in none of these modules.
bool is_training_code(const wire::Frame& frame) {
    constexpr auto kModules = std::to_array<std::string_view>(
        {"torch.cuda", "torch.nn.", "torch.optim.", "torch.serialization", "torch.utils.data.dataloader"});
    return std::ranges::any_of(kModules, [&frame](std::string_view name) { return frame.module.starts_with(name); });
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

bool joins_at_exit(const wire::Frames& main) {
    return !main.empty() && (main.back().function == "_shutdown" || main.back().function == "_exit_function");
}

bool may_train(wire::Frames frames, std::string_view script) {
    // Below its start, a forked child still has the frames of its parent.
    frames.erase(std::ranges::find(frames, std::string_view("_bootstrap"), bare_function), frames.end());
    if (std::ranges::any_of(frames, is_training_code)) {
        return true;
    }
    const auto own = std::ranges::find_if(frames, [script](const auto& frame) { return is_in_file(frame, script); });
    if (own == frames.end() || own == frames.begin()) {
        return own != frames.end();
    }
    const wire::Frame& called = *(own - 1);
    return !is_in_file(called, "queue.py") && !is_in_file(called, "queues.py") && !is_in_file(called, "threading.py");
}

}  // namespace ddl::core
