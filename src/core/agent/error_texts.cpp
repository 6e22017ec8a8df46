#include "core/agent/error_texts.hpp"

#include <algorithm>
#include <array>
#include <string>

namespace ddl::core {
namespace {

struct ErrorText {
    // The library that prints the text. If empty, the text is generic, and it matches only if the error is known to
    // come from a communication library.
    std::string_view library;
    std::string_view versions;
    Words kind;
    // The text to search for anywhere in the error. It is in lower case, and "0" stands for any digit.
    std::string_view text;
    // Whether database clients print this text too. If so, the exception's type is checked as well.
    bool is_common = false;
};

constexpr Words kLost = Words::kPeerLost;
constexpr Words kTimeout = Words::kTimedOut;

// The first matching row wins. Timeouts are listed first, because their messages often mention a closed connection too.
constexpr auto kErrorTexts = std::to_array<ErrorText>({
    {"Gloo", "all", kTimeout, "timed out waiting 0", true},
    {"Gloo", "all", kTimeout, "application timeout caused"},
    {"Gloo", "all", kTimeout, "read timeout ["},
    {"Gloo", "all", kTimeout, "write timeout ["},
    {"Gloo", "all", kTimeout, "connect timeout ["},
    {"PyTorch", "all", kTimeout, "collective operation timeout"},  // From the older NCCL backend's watchdog.
    {"PyTorch", "all", kTimeout, "nccl operation timed out"},
    {"PyTorch", "all", kTimeout, "nccl timeout"},
    {"PyTorch", "all", kTimeout, "monitoredbarrier"},
    {"PyTorch", "2.9", kTimeout, "checktimeout"},  // The name of the function that throws.
    {"PyTorch", "2.9", kTimeout, "timed out in blocking wait"},
    // The next two report a stuck NCCL watchdog, which is usually blocked by a kernel that waits for another rank.
    {"PyTorch", "2.9", kTimeout, "due to collective timeout or exception"},
    {"PyTorch", "2.9", kTimeout, "due to processgroupnccl watchdog hang"},
    {"PyTorch", "2.16", kTimeout, "] operation timed out after"},
    {"PyTorch", "2.16", kTimeout, "collective operation timed out"},
    {"PyTorch", "2.16", kTimeout, "watchdog detected operation timeout"},
    {"PyTorch", "2.16", kTimeout, "work timed out during finalize"},
    {"PyTorch", "to 2.1", kTimeout, "store based barrier"},
    {"TCPStore", "all", kTimeout, "runtimeerror: socket timeout"},
    {"TCPStore", "2.9, 2.16", kTimeout, "wait timeout after"},
    {"TCPStore", "2.16", kTimeout, "barrier timeout after"},
    {"TCPStore", "all", kTimeout, "timeout waiting for key"},
    {"TCPStore", "all", kTimeout, "seconds waiting for clients"},
    {"TCPStore", "all", kTimeout, "client socket has timed out"},
    {"DeepEP", "1", kTimeout, "deepep error: cpu recv timeout"},
    {"DeepEP", "1", kTimeout, "deepep error: timeout"},
    {"ddlaunch", "all", kTimeout, "not made within"},  // These three are about a context, a communicator or a group.
    {"ddlaunch", "all", kTimeout, "not taken it within"},
    {"ddlaunch", "all", kTimeout, "not done within"},
    {"", "", kTimeout, "deadline_exceeded"},  // JAX's service says this, but so does any other client of gRPC.
    {"", "", kTimeout, "timed out waiting"},
    {"", "", kTimeout, "socket timeout"},
    {"", "", kTimeout, "wait timeout"},
    {"", "", kTimeout, "waiting for clients"},
    {"CUDA", "13", Words::kPeerMemory, "invalid access of peer gpu memory"},  // cudaErrorContained
    {"Gloo", "all", kLost, "connection closed by peer ["},
    {"Gloo", "all", kLost, "connection closed by peer", true},
    {"Gloo", "all", kLost, "read error ["},
    {"Gloo", "all", kLost, "writev ["},
    {"Gloo", "all", kLost, "socket closed ["},
    {"Gloo", "all", kLost, "socket unexpectedly closed"},
    {"NCCL", "2.18 to 2.32", kLost, "closed by remote peer"},
    {"NCCL", "2.18 to 2.32", kLost, "closed by localrank"},
    {"NCCL", "2.18 to 2.32", kLost, "ncclremoteerror"},
    {"NCCL", "2.18 to 2.32", kLost, "remote process exited"},
    {"NCCL", "2.18 to 2.32", kLost, "remote process error"},
    {"PyTorch", "all", kLost, "communicator was aborted"},  // The watchdog does this after an NCCL error above.
    {"PyTorch", "2.16", kLost, "watchdog detected operation error"},
    {"TCPStore", "2.9, 2.16", kLost, "connection was likely closed"},
    {"TensorPipe", "all", kLost, "eof: end of file"},
    {"UCX", "all", kLost, "reset by remote peer"},
    {"MPICH", "all", kLost, "communication error with rank"},
    {"MPICH", "all", kLost, "ofi poll failed"},
    {"Open MPI", "all", kLost, "mpi_err_proc_failed"},
    {"Horovod", "all", kLost, "horovod has been shut down"},
    {"JAX", "all", kLost, "distributed service detected fatal errors"},
    {"ddlaunch", "all", kLost, "the connection was lost before"},
    {"ddlaunch", "all", kLost, "the server closed the connection", true},
    {"ddlaunch", "all", kLost, "the round is broken"},
    {"", "", kLost, "closed by peer"},
    {"", "", kLost, "remote peer closed"},
    {"", "", kLost, "socket closed"},
    {"", "", kLost, "reset by peer"},
    {"", "", kLost, "broken pipe"},
    {"", "", kLost, "connection refused"},
    {"", "", kLost, "endpoint timeout"},
    {"", "", kLost, "destination is unreachable"},
});

// An error comes from a communication library if its text contains one of kLibraryNames, or if the path of the code
// that raised it contains one of kLibraryPaths.
constexpr auto kLibraryNames = std::to_array<std::string_view>(
    {"gloo", "nccl", "c10d", "tcpstore", "torch.distributed.dist", "tensorpipe", "ucx", "mpi_", "mpich", "mpi4py",
     "mca_btl", "horovod", "ddlaunch.", "ddlaunch::", "the store at ", "jax distributed service", "xlaruntimeerror",
     "jaxruntimeerror"});
constexpr auto kLibraryPaths = std::to_array<std::string_view>(
    {"/torch/distributed/distributed_c10d", "/torch/distributed/rendezvous", "/torch/distributed/rpc/",
     "/torch/distributed/utils", "/torch/distributed/elastic/utils/", "/torch/nn/parallel/", "/horovod/",
     "/ddlaunch/_"});

std::string in_lower_case(std::string_view original) {
    std::string text(original);
    std::ranges::transform(text, text.begin(),
                           [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c; });
    return text;
}

auto is_in(std::string_view whole) {
    return [whole](std::string_view part) {
        return whole.find(part) != std::string_view::npos;
    };
}

}  // namespace

bool tells_of_failed_gpu_call(std::string_view line) {
    constexpr auto kGpuLibraries = std::to_array<std::string_view>(
        {"cuda", "nccl", "cublas", "cudnn", "cufft", "curand", "cusolver", "cusparse", "cutlass", "cutensor", "nvrtc",
         "nvshmem", "gpuassert", "hip error", "hiperror", "hipblas", "rocblas", "rccl"});
    constexpr auto kFailures = std::to_array<std::string_view>({"error", "fail", "assert", "_status_"});
    std::string text = in_lower_case(line);
    // A device's name is no sign of a call, as in "test error 0.12 on cuda:0".
    constexpr std::string_view kDevice = "cuda:";
    for (std::size_t at = text.find(kDevice); at != std::string::npos; at = text.find(kDevice, at + 1)) {
        const char next = text[at + kDevice.size()];
        text[at] = next >= '0' && next <= '9' ? ' ' : text[at];
    }
    return std::ranges::any_of(kGpuLibraries, is_in(text)) && std::ranges::any_of(kFailures, is_in(text));
}

Words kind_of_error(std::string_view error, std::string_view place) {
    std::string text = in_lower_case(error);
    const bool is_of_library =
        std::ranges::any_of(kLibraryNames, is_in(text)) || std::ranges::any_of(kLibraryPaths, is_in(place));
    std::ranges::replace_if(
        text, [](char c) { return c >= '0' && c <= '9'; }, '0');
    const std::string_view type = error.substr(0, error.find_first_of(": "));
    const bool has_other_type = type.ends_with("Error") && type != "RuntimeError" && type != "Error";
    const auto* const row = std::ranges::find_if(kErrorTexts, [&](const ErrorText& one) {
        const bool needs_library = one.library.empty() || (one.is_common && has_other_type);
        return (is_of_library || !needs_library) && is_in(text)(one.text);
    });
    return row == kErrorTexts.end() ? Words::kOwnError : row->kind;
}

std::string last_logged_error(const std::vector<std::string>& lines) {
    constexpr std::ptrdiff_t kFinalLines = 10;
    constexpr auto kLevels = std::to_array<std::string_view>({"ERROR", "CRITICAL", "FATAL", "[error]", "[critical]"});
    const auto end = lines.rbegin() + std::min(kFinalLines, std::ssize(lines));
    const auto found = std::find_if(lines.rbegin(), end, [&kLevels](const std::string& line) {
        return std::ranges::any_of(kLevels, [&line](std::string_view level) {
            const std::size_t at = line.find(level);
            // Ignore a level that is part of a longer name, such as NCCL_ASYNC_ERROR_HANDLING.
            return at != std::string::npos && (at == 0 || line[at - 1] != '_');
        });
    });
    return found == end ? "" : *found;
}

}  // namespace ddl::core
