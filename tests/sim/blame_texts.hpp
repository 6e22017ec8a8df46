// What Python, PyTorch, Gloo, NCCL and common loggers print, for the generated rounds of blame_test.cpp.
//
// The texts follow the output of PyTorch 2.16 and public logs of older releases. None is taken from ddlaunch's tables.
#pragma once

#include <array>
#include <string>

namespace ddl::sim::blame {

struct Exception {
    std::string type;
    std::string text;
    bool is_from_collective = false;  // its traceback ends in torch.distributed
};

enum class Logger { kBasic, kDated, kBare, kLoguru, kCount };

inline const auto kProgramErrors = std::to_array<Exception>({
    {"ValueError", "shard 17 is damaged"},
    {"KeyError", "'input_ids'"},
    {"AssertionError", "the batch has no labels"},
    {"OSError", "[Errno 5] Input/output error: 'shard-17.tar'"},
    {"ConnectionResetError", "[Errno 104] Connection reset by peer"},  // by a server of data
    {"TimeoutError", "The read operation timed out"},
    {"data.BadShard", "checksum mismatch in /data/DEBUG/INFO.json"},
    {"RuntimeError", "DataLoader worker (pid 4711) is killed by signal: Bus error."},
    {"torch.OutOfMemoryError", "CUDA out of memory. Tried to allocate 2.00 GiB."},
});

inline const std::string kCudaAdvice =
    "\nCUDA kernel errors might be asynchronously reported at some other API call, so the stacktrace below might be "
    "incorrect.\nFor debugging consider passing CUDA_LAUNCH_BLOCKING=1\n";

inline const auto kCudaErrors = std::to_array<Exception>({
    {"torch.AcceleratorError", "CUDA error: an illegal memory access was encountered" + kCudaAdvice},
    {"RuntimeError", "CUDA error: uncorrectable ECC error encountered" + kCudaAdvice},
    {"RuntimeError", "CUDA error: unspecified launch failure" + kCudaAdvice},
});

inline const auto kGlooLosses = std::to_array<Exception>({
    {"RuntimeError",
     "[/pytorch/third_party/gloo/gloo/transport/tcp/pair.cc:547] Connection closed by peer [10.0.0.2]:4711. This is "
     "typically caused by a remote worker crashing.",
     true},
    {"RuntimeError",
     "[../third_party/gloo/gloo/transport/tcp/pair.cc:525] Read error [10.0.0.2]:4711: Connection reset by peer", true},
});

inline const Exception kGlooTimeout{"RuntimeError",
                                    "[/pytorch/third_party/gloo/gloo/transport/tcp/unbound_buffer.cc:78] Timed out "
                                    "waiting 600000ms for recv operation to complete",
                                    true};

inline const Exception kNcclLoss{
    "torch.distributed.DistBackendError",
    "NCCL error: remote process exited or there was a network error, NCCL version 2.21.5\nncclRemoteError: A call "
    "failed possibly due to a network error or a remote process exiting prematurely.\nLast error:\nsocketProgressOpt: "
    "Call to recv from 10.0.0.2<49901> failed : Broken pipe",
    true};

inline const Exception kNcclTimeout{
    "torch.distributed.DistBackendError",
    "Watchdog caught collective operation timeout: WorkNCCL(SeqNum=1580, "
    "OpType=ALLREDUCE, Timeout(ms)=600000) ran for 600010 milliseconds before timing out.",
    true};

inline const Exception kStoreLoss{
    "torch.distributed.DistNetworkError",
    "Failed to recv, got 0 bytes. Connection was likely closed. Did the remote server shutdown or crash?", true};

inline const Exception kStoreTimeout{"torch.distributed.DistStoreError",
                                     "wait timeout after 600000ms, keys: /default_pg/0//1//cuda//0", true};

inline const std::string kDuringHandling = "\nDuring handling of the above exception, another exception occurred:\n\n";
inline const std::string kDirectCause = "\nThe above exception was the direct cause of the following exception:\n\n";

inline const std::string kWarning =
    "/job/train.py:31: FutureWarning: `torch.cuda.amp.autocast(args...)` is deprecated.\n  with autocast():\n";
inline const std::string kProgressBar = "\r 41%|####1     | 410/1000 [14:58<21:32,  2.19s/it]";
inline const std::string kFaultHandlerStack =
    "\n\nCurrent thread 0x00007f3c2b1d0740 (most recent call first):\n  File \"/job/train.py\", line 52 in step\n"
    "  File \"/job/train.py\", line 90 in <module>\n\nExtension modules: torch._C (total: 1)\n";

// `depth`: frames of the model and the framework, between the script's and the one that raises.
[[nodiscard]] std::string traceback(const Exception& error, int depth);
// PyTorch's hook for uncaught exceptions marks each line so.
[[nodiscard]] std::string with_rank(const std::string& text, int rank);
[[nodiscard]] std::string log_line(Logger logger, const std::string& level, const std::string& text);
[[nodiscard]] std::string c10_log_line(int rank, char level, const std::string& file, const std::string& text);
[[nodiscard]] std::string terminate_text(const std::string& type, const std::string& what);
// The last lines of a process that the watchdog of the older NCCL backend aborts.
[[nodiscard]] std::string watchdog_text(int rank, const std::string& what);

}  // namespace ddl::sim::blame
