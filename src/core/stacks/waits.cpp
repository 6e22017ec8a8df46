#include "core/stacks/waits.hpp"

#include <algorithm>
#include <array>

#include "base/text.hpp"

namespace ddl::core {
namespace {

// Whether `name` is a CUDA or HIP function that waits for the GPU. Copies and frees count, because they wait for the
// device's earlier work, and so does a kernel launch when the queue is full.
bool is_device_wait(std::string_view name) {
    const std::size_t prefix = name.starts_with("cuda")  ? 4
                               : name.starts_with("hip") ? 3
                               : name.starts_with("cu")  ? 2
                                                         : 0;
    return prefix > 0 &&
           starts_with_any(name.substr(prefix),
                           {"StreamSynchronize", "DeviceSynchronize", "CtxSynchronize", "EventSynchronize",
                            "StreamQuery", "EventQuery", "Memcpy", "Free", "MemFree", "LaunchKernel"});
}

// Whether a native frame is a call that waits for other ranks or for a GPU. A library may be linked statically, so it
// is also recognized by its namespace or by the names of its functions.
bool is_native_wait(const wire::Frame& frame) {
    static constexpr auto kNccl = std::to_array<std::string_view>({"ncclAllReduce",
                                                                   "ncclAllGather",
                                                                   "ncclAlltoAll",
                                                                   "ncclGather",
                                                                   "ncclScatter",
                                                                   "ncclReduce",
                                                                   "ncclReduceScatter",
                                                                   "ncclBroadcast",
                                                                   "ncclBcast",
                                                                   "ncclSend",
                                                                   "ncclRecv",
                                                                   "ncclGroupEnd",
                                                                   "ncclGroupEndInternal",
                                                                   "ncclCommInitRank",
                                                                   "ncclCommInitRankConfig",
                                                                   "ncclCommInitRankScalable",
                                                                   "ncclCommInitAll",
                                                                   "ncclCommSplit",
                                                                   "ncclCommShrink",
                                                                   "ncclCommRevoke",
                                                                   "ncclCommFinalize",
                                                                   "ncclCommDestroy",
                                                                   "ncclCommAbort",
                                                                   "ncclCommGetAsyncError",
                                                                   "ncclCommWindowRegister"});
    // Strip the return type, and then the "p" or "P" with which the profiling interfaces of NCCL and MPI prefix a name.
    const std::string_view name = std::string_view(frame.function).substr(frame.function.rfind(' ') + 1);
    const std::string_view api = name.substr(starts_with_any(name, {"pnccl", "PMPI_"}) ? 1 : 0);
    const bool is_mpi = api.size() > 4 && api.starts_with("MPI_") && api[4] >= 'A' && api[4] <= 'Z';
    return is_in_communication_library(frame) || is_mpi || std::ranges::count(kNccl, api) > 0 ||
           starts_with_any(name, {"c10d::", "gloo::", "torch::cuda::nccl::", "ddlaunch::nccl::", "ddl::worker::nccl::",
                                  "ddl_nccl_", "ddl_barrier", "ddl_store_barrier", "ddl_all_", "ddl_broadcast",
                                  "ddlaunch::barrier", "ddlaunch::all_", "ddlaunch::detail::run_collective",
                                  "ddlaunch::broadcast", "ddlaunch::Store::barrier", "ddlaunch::Snapshots::begin",
                                  "ddlaunch::Snapshots::wait", "ddlaunch::Snapshots::mark_loaded"}) ||
           is_device_wait(name);
}

bool is_in_interpreter(const wire::Frame& frame) {
    return starts_with_any(frame.module, {"python3", "libpython3"}) || frame.function.starts_with("_PyEval_");
}

bool is_collective(const wire::Frame& frame) {
    static constexpr auto kWithBarriers =
        std::to_array<std::string_view>({"torch.distributed.rpc.api", "torch.distributed.elastic.utils.store",
                                         "horovod.torch.mpi_ops", "ddlaunch._world"});
    // `taking` counts as a wait, because it is a generator: it is not on the stack while the program writes its part.
    static constexpr auto kSnapshotWaits =
        std::to_array<std::string_view>({"resume", "mark_loaded", "taking", "wait", "finish"});
    if (!frame.is_python()) {
        return is_native_wait(frame);
    }
    return frame.module == "torch.distributed.distributed_c10d" || frame.module == "ddlaunch._collectives" ||
           (frame.module == "ddlaunch._snapshots" && std::ranges::count(kSnapshotWaits, bare_function(frame)) > 0) ||
           (frame.module == "ddlaunch._pieces" && bare_function(frame) == "agree_on_fit") ||
           (frame.function.ends_with("barrier") && std::ranges::count(kWithBarriers, frame.module) > 0);
}

// Whether the rank waits inside run_elastic itself. A surviving rank does that after its training function has failed,
// until it learns the cause of the failure.
bool has_left_its_round(const wire::Frames& frames) {
    const auto own = std::ranges::find_if(frames, [](const wire::Frame& frame) {
        return frame.function != "futex" && !starts_with_any(frame.module, {"libc.", "libstdc++", "libpthread"}) &&
               !starts_with_any(frame.function, {"std::", "__"});
    });
    return own != frames.end() &&
           ((own->module == "ddlaunch._elastic" && own->function == "run_elastic") ||
            (own != frames.begin() &&
             starts_with_any(own->function, {"ddlaunch::ElasticRun::", "ddlaunch::run_elastic"})));
}

// Recognizes the PyTorch functions that wait for other ranks without a Python frame of a collective on the stack. They
// also call the user's code, which may be what is stuck, so they count only as the innermost frame.
Wait wait_inside_pytorch(const wire::Frame& innermost) {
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
        // Waits for a GPU, whose kernels may be waiting for other ranks
        {"__init__.py", "synchronize"},
        {"streams.py", "synchronize"},
    });
    const std::string_view file = std::string_view(innermost.file).substr(innermost.file.rfind('/') + 1);
    const auto* const known = std::ranges::find_if(kKnown, [&innermost, file](const Known& one) {
        return innermost.module.starts_with("torch.") && one.file == file && one.function == bare_function(innermost);
    });
    return known == kKnown.end() ? Wait::kNone : known->wait;
}

}  // namespace

std::string_view bare_function(const wire::Frame& frame) {
    return std::string_view(frame.function).substr(frame.function.rfind('.') + 1);
}

bool is_in_communication_library(const wire::Frame& frame) {
    return starts_with_any(
        frame.module, {"libnccl.", "librccl.", "libnvshmem", "libmpi.", "libmpi_", "libmpich", "libmpifort", "libgloo",
                       "libcuda.", "libcudart", "libamdhip", "libhsa-runtime", "libhsakmt"});
}

bool waits_for_device(const wire::Frames& frames) {
    return std::ranges::any_of(frames, [](const wire::Frame& frame) {
        return is_device_wait(frame.function) ||
               (frame.module.starts_with("torch.cuda") && bare_function(frame) == "synchronize");
    });
}

bool drop_frames_inside_wait(wire::Frames& frames) {
    // A library does not wait if it has called back into Python, as for a hook of DDP, or if it compiles kernels.
    const auto work = std::ranges::find_if(frames, [](const wire::Frame& frame) {
        return is_in_interpreter(frame) ||
               starts_with_any(frame.module, {"libnvidia-ptxjitcompiler", "libnvidia-nvvm", "libnvidia-gpucomp"});
    });
    const auto outermost = std::find_if(std::make_reverse_iterator(work), frames.rend(), is_native_wait);
    if (outermost == frames.rend()) {
        return false;
    }
    frames.erase(frames.begin(), std::prev(outermost.base()));
    frames.front().file.clear();
    frames.front().line = 0;
    if (frames.front().function.starts_with("0x")) {
        frames.front().function = "...";
    }
    return true;
}

wire::Frames wait_below_python(const wire::Stack& native) {
    const wire::Frames& frames = native.frames;
    const bool runs_python = native.thread.empty() || std::ranges::any_of(frames, is_in_interpreter);
    return runs_python && !frames.empty() && is_native_wait(frames.front()) ? wire::Frames{frames.front()}
                                                                            : wire::Frames();
}

bool shows_program(const wire::Frames& frames) {
    return std::ranges::any_of(frames, [](const wire::Frame& frame) {
        return !frame.file.empty() || (!frame.module.empty() && frame.module != "kernel" &&
                                       !starts_with_any(frame.module, {"libc.", "libc-", "libpthread", "[vdso"}));
    });
}

bool is_python_stack(const wire::Frames& frames) {
    return std::ranges::any_of(frames, &wire::Frame::is_python);
}

Wait wait_in(const wire::Frames& frames) {
    if (std::ranges::any_of(frames, is_collective) || has_left_its_round(frames)) {
        return Wait::kForOthers;
    }
    // torch.ops adds frames between a function and the operator that it calls.
    const auto innermost = std::ranges::find_if(frames, [](const auto& one) { return one.module != "torch._ops"; });
    return innermost == frames.end() ? Wait::kNone : wait_inside_pytorch(*innermost);
}

}  // namespace ddl::core
