#include "core/rounds/stacks.hpp"

#include <algorithm>
#include <array>

#include "base/text.hpp"

namespace ddl::core {
namespace {

struct StackFrame {
    std::string_view text;
    std::string_view function{};
    std::string_view file{};
    std::string_view line{};

    // Since Python 3.11 a method's name includes its class.
    [[nodiscard]] std::string_view bare_function() const {
        return function.substr(function.rfind('.') + 1);
    }
    [[nodiscard]] bool is_python() const {
        return file.ends_with(".py");
    }
};

StackFrame parse_frame(std::string_view text) {
    const std::size_t open = text.find(" (");
    if (open == std::string_view::npos || !text.ends_with(')')) {
        return {text, text};
    }
    const std::string_view place = text.substr(open + 2, text.size() - open - 3);
    const std::size_t colon = place.rfind(':');
    const bool has_line = colon != std::string_view::npos && parse_integer(place.substr(colon + 1));
    const std::string_view file = has_line ? place.substr(0, colon) : place;
    return {text, text.substr(0, open), file, has_line ? place.substr(colon + 1) : ""};
}

std::vector<StackFrame> parse_frames(std::string_view stack) {
    std::vector<StackFrame> frames;
    for (std::string_view rest = without_source(stack); !rest.empty();) {
        const std::string_view text = rest.substr(0, rest.find(kCalledBy));
        frames.push_back(parse_frame(text));
        rest.remove_prefix(std::min(rest.size(), text.size() + kCalledBy.size()));
    }
    return frames;
}

bool is_collective(const StackFrame& frame) {
    if (frame.function.ends_with("barrier") || frame.file.ends_with("distributed_c10d.py")) {
        return true;
    }
    constexpr auto kNative =
        std::to_array<std::string_view>({"c10d::", "gloo::", "nccl", "MPI_", "StreamSynchronize", "DeviceSynchronize",
                                         "EventSynchronize", "cuCtxSynchronize"});
    const auto is_named = [&frame](std::string_view name) {
        return frame.function.find(name) != std::string_view::npos;
    };
    return !frame.is_python() && (frame.file.starts_with("libnccl") || std::ranges::any_of(kNative, is_named));
}

// PyTorch's functions that wait without a Python frame of a collective. They also call the user's code, which may be
// what is stuck, so they count only as the innermost frame.
Wait wait_inside_pytorch(const StackFrame& innermost) {
    struct Known {
        std::string_view file;
        std::string_view function;
        Wait wait = Wait::kForOthers;
    };
    static constexpr auto kKnown = std::to_array<Known>({
        {"graph.py", "_engine_run_backward", Wait::kInBackward},
        {"__init__.py", "backward", Wait::kInBackward},  // before PyTorch 2.3
        // DDP
        {"distributed.py", "_pre_forward"},
        {"distributed.py", "_distributed_broadcast_coalesced"},
        {"distributed.py", "_check_global_requires_backward_grad_sync"},
        {"distributed.py", "_match_all_reduce_for_bwd_pass"},
        {"utils.py", "_verify_param_shape_across_processes"},
        {"utils.py", "_sync_params_and_buffers"},
        // FSDP and DTensor
        {"_fsdp_collectives.py", "_wait_all_gather"},
        {"_fsdp_collectives.py", "foreach_all_gather_copy_out"},
        {"_fsdp_param_group.py", "wait_for_unshard"},
        {"_runtime_utils.py", "_wait_for_computation_stream"},
        {"_functional_collectives.py", "wait_tensor"},
        // Pipelines
        {"schedules.py", "_wait_batch_p2p"},
        {"_p2p.py", "_preconnect_p2p_edge_groups"},
        {"_p2p.py", "_preconnect_shared_p2p_edges"},
        // A device, whose kernels wait
        {"__init__.py", "synchronize"},
        {"streams.py", "synchronize"},
    });
    const std::string_view file = innermost.file.substr(innermost.file.rfind('/') + 1);  // py-spy shows folders
    const auto* const known = std::ranges::find_if(kKnown, [&innermost, file](const Known& one) {
        return one.file == file && one.function == innermost.bare_function();
    });
    return known == kKnown.end() ? Wait::kNone : known->wait;
}

}  // namespace

std::string_view source_of_stack(std::string_view stack) {
    const std::size_t end = stack.starts_with('(') ? stack.find("): ") : std::string_view::npos;
    return end == std::string_view::npos ? "" : stack.substr(0, end + 1);
}

std::string_view without_source(std::string_view stack) {
    const std::size_t size = source_of_stack(stack).size();
    return stack.substr(size == 0 ? 0 : size + 2);
}

bool is_python_stack(std::string_view stack) {
    return std::ranges::any_of(parse_frames(stack), &StackFrame::is_python);
}

Wait wait_in(std::string_view stack) {
    const std::vector<StackFrame> frames = parse_frames(stack);
    if (std::ranges::any_of(frames, is_collective)) {
        return Wait::kForOthers;
    }
    // torch.ops adds frames between a function and the operator that it calls.
    const auto innermost = std::ranges::find_if(frames, [](const StackFrame& one) { return one.file != "_ops.py"; });
    return innermost == frames.end() ? Wait::kNone : wait_inside_pytorch(*innermost);
}

std::vector<std::string> traceback_lines(std::string_view stack) {
    std::vector<std::string> lines;
    for (const StackFrame& frame : parse_frames(stack)) {
        std::string& line = lines.emplace_back(frame.line.empty() ? frame.text : "File \"");
        if (!frame.line.empty()) {
            line.append(frame.file).append("\", line ").append(frame.line).append(", in ").append(frame.function);
        }
    }
    std::ranges::reverse(lines);
    return lines;
}

}  // namespace ddl::core
