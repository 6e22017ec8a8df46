#include "commands/health/nccl_rank.hpp"

#include <dlfcn.h>
#include <sched.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "os/clock.hpp"
#include "os/process.hpp"
#include "state/engine/round_trip.hpp"

namespace ddl::commands::health {
namespace {

// These constants and the struct NcclUniqueId mirror definitions in cuda.h and nccl.h.
constexpr int kCudaOutOfMemory = 2;
constexpr int kCudaStubLibrary = 34;
constexpr int kCudaDeviceUnavailable = 46;  // Another process holds the GPU in exclusive mode.
constexpr int kCudaNotReady = 600;
constexpr int kNcclFloat32 = 7;
constexpr int kNcclSum = 0;
struct NcclUniqueId {
    std::array<char, 128> bytes;
};

// A GPU with less free memory than this, and less than half of its memory free, is reported as busy. NCCL's own buffers
// might not fit there, and NCCL's error would not name that cause.
constexpr std::size_t kMinFreeBytes = std::size_t{2} << 30;
constexpr int kTimedRuns = 6;
// The input values repeat with this period. That keeps them small integers, whose floating-point sum is exact in any
// order of addition.
constexpr std::size_t kPeriod = 1021;

class NcclRank {
public:
    explicit NcclRank(const Settings& settings)
        : settings_(settings), rank_(number("rank")), ranks_(number("ranks")), device_(number("device")) {
    }

    [[noreturn]] void run() {
        load();
        identify();
        if (settings_["task"] == kRoundTripTask) {
            prepare_device();
            try_snapshot();
        }
        if (ranks_ > 0) {
            prepare_device();
            connect();
            // The first run is a warm-up, which sets up NCCL's connections and loads its kernels.
            const bool first_is_right = reduce(1);
            const bool is_right = reduce(kTimedRuns) && first_is_right;
            const std::int64_t bytes = std::ssize(values_) * std::int64_t{sizeof(float)};
            result_.megabytes = bus_bytes(bytes, ranks_) / result_.best_us;
            tell(is_right ? Outcome::kRight : Outcome::kWrong, "");
            // Destroy the communicator before exiting, because the other ranks may still need this rank's NCCL proxy
            // thread.
            function<void*>(RTLD_DEFAULT, "ncclCommDestroy")(communicator_);
            ::_exit(0);
        }
        end(Outcome::kRight, "");
    }

private:
    [[nodiscard]] int number(std::string_view name) const {
        return static_cast<int>(parse_integer(settings_[name]).value_or(0));
    }

    void tell(Outcome outcome, const std::string& detail) {
        constexpr std::size_t kMaxDetailBytes = 300;
        result_.outcome = outcome;
        result_.detail = printable(trim(detail)).substr(0, kMaxDetailBytes);
        const std::string message = encode(result_);
        ::send(os::kPassedDescriptor, message.data(), message.size(), MSG_NOSIGNAL);
    }
    [[noreturn]] void end(Outcome outcome, const std::string& detail) {
        tell(outcome, detail);
        ::_exit(0);
    }

    template <class... Arguments>
    auto function(void* library, const char* name) -> int (*)(Arguments...) {
        void* const address = ::dlsym(library, name);
        if (address == nullptr) {
            end(Outcome::kNotTried, concat({"the CUDA driver or NCCL has no ", name}));
        }
        return reinterpret_cast<int (*)(Arguments...)>(address);
    }

    template <class... Arguments>
    void cuda(const char* name, Arguments... arguments) {
        tell(Outcome::kHung, name);
        check_cuda(name, function<Arguments...>(driver_, name)(arguments...));
    }
    void check_cuda(const char* name, int error) {
        if (error != 0) {
            const char* text = nullptr;
            function<int, const char**>(driver_, "cuGetErrorString")(error, &text);
            const bool is_busy = error == kCudaOutOfMemory || error == kCudaDeviceUnavailable;
            const Outcome outcome = is_busy ? Outcome::kBusy : Outcome::kFailed;
            end(error == kCudaStubLibrary ? Outcome::kNotTried : outcome,
                concat({name, ": ", text != nullptr ? text : "unknown", " (CUDA error ", std::to_string(error), ")"}));
        }
    }

    template <class... Arguments>
    void nccl(const char* name, Arguments... arguments) {
        tell(Outcome::kHung, name);
        check_nccl(name, function<Arguments...>(RTLD_DEFAULT, name)(arguments...));
    }
    void check_nccl(const char* name, int error) {
        if (error != 0) {
            const auto last = reinterpret_cast<const char* (*)(void*)>(::dlsym(RTLD_DEFAULT, "ncclGetLastError"));
            const std::string_view text = last != nullptr ? last(nullptr) : "";
            end(Outcome::kFailed,
                concat({name, ": ", text, text.empty() ? "" : " ", "(NCCL error ", std::to_string(error), ")"}));
        }
    }

    // Loads the CUDA driver and NCCL. NCCL's symbols go into the global scope and are looked up there, so that
    // LD_PRELOAD overrides them as it would in a program that links NCCL.
    void load() {
        tell(Outcome::kHung, "dlopen");
        // If NCCL_COMM_ID stayed set, all communicators of the test would rendezvous at the same address.
        ::unsetenv("NCCL_COMM_ID");
        ::setenv("NCCL_COMM_BLOCKING", "1", 1);
        driver_ = ::dlopen("libcuda.so.1", RTLD_LAZY);
        if (driver_ == nullptr ||
            (ranks_ > 0 && ::dlopen(settings_["library"].c_str(), RTLD_LAZY | RTLD_GLOBAL) == nullptr)) {
            end(Outcome::kNotTried, ::dlerror());
        }
    }

    void identify() {
        int count = 0;
        cuda("cuInit", 0U);
        cuda("cuDeviceGetCount", &count);
        const int ordinal = device_ % std::max(count, 1);
        const std::string visible = settings_["CUDA_VISIBLE_DEVICES"];
        const std::vector<std::string_view> names = split(visible, ',');
        const auto place = static_cast<std::size_t>(ordinal);
        result_.gpu = concat({"GPU ", visible.empty() || place >= names.size() ? std::to_string(ordinal)
                                                                               : std::string(trim(names[place]))});
        std::array<char, 64> text{};
        cuda("cuDeviceGet", &device_, ordinal);
        cuda("cuDeviceGetPCIBusId", text.data(), static_cast<int>(text.size()), device_);
        result_.gpu += concat({" (", text.data(), ")"});
        cuda("cuDeviceGetName", text.data(), static_cast<int>(text.size()) - 1, device_);
        result_.model = text.data();
    }

    // Makes the GPU's primary context current, allocates the buffers and fills the input. The context must be the
    // primary one, because NCCL uses the CUDA runtime, which takes its device from the current context.
    void prepare_device() {
        values_.resize(static_cast<std::size_t>(number("bytes")) / sizeof(float));
        void* context = nullptr;
        std::size_t available = 0;
        std::size_t total = 0;
        cuda("cuDevicePrimaryCtxRetain", &context, device_);
        cuda("cuCtxSetCurrent", context);
        cuda("cuMemGetInfo_v2", &available, &total);
        if (available < std::min(kMinFreeBytes, total / 2)) {
            end(Outcome::kBusy, concat({"only ", size_text(static_cast<std::int64_t>(available)), " are free"}));
        }
        cuda("cuMemAlloc_v2", &input_, bytes());
        cuda("cuMemAlloc_v2", &output_, bytes());
        for (std::size_t i = 0; i < values_.size(); ++i) {
            values_[i] = static_cast<float>(static_cast<int>(i % kPeriod) + rank_ + 1);
        }
        cuda("cuMemcpyHtoD_v2", input_, values_.data(), bytes());
    }

    [[noreturn]] void try_snapshot() {
        tell(Outcome::kHung, "a copy");
        const Result<state::RoundTrip> trip = state::try_round_trip({static_cast<char*>(output_), bytes()});
        if (!trip) {
            end(Outcome::kFailed, trip.error().message);
        }
        result_.best_us = std::max<std::int64_t>(trip->copy_time / std::chrono::microseconds(1), 1);
        result_.megabytes = static_cast<std::int64_t>(bytes()) / result_.best_us;
        end(Outcome::kRight, trip->is_pinned ? "" : "without pinned memory");
    }

    void connect() {
        struct {
            char mark = kIdMark;
            NcclUniqueId id{};
        } message;
        if (rank_ == 0) {
            nccl("ncclGetUniqueId", &message.id);
            ::send(os::kPassedDescriptor, &message, sizeof message, MSG_NOSIGNAL);
        }
        tell(Outcome::kHung, "ncclGetUniqueId");
        ::recv(os::kPassedDescriptor, &message, sizeof message, 0);
        nccl("ncclCommInitRank", &communicator_, ranks_, message.id, rank_);
    }

    // Runs the all-reduce `runs` times on the default stream, and records the best time. Returns whether the sum is
    // right.
    bool reduce(int runs) {
        const auto all_reduce =
            function<void*, void*, std::size_t, int, int, void*, void*>(RTLD_DEFAULT, "ncclAllReduce");
        std::ranges::fill(values_, -1.0F);
        cuda("cuMemcpyHtoD_v2", output_, values_.data(), bytes());
        result_.best_us = kUnlimited;
        for (int run = 0; run < runs; ++run) {
            tell(Outcome::kHung, "ncclAllReduce");
            const Instant start = os::now();
            check_nccl("ncclAllReduce",
                       all_reduce(input_, output_, values_.size(), kNcclFloat32, kNcclSum, communicator_, nullptr));
            wait_for_stream();
            const std::int64_t us = std::chrono::ceil<std::chrono::microseconds>(os::now() - start).count();
            result_.best_us = std::clamp<std::int64_t>(us, 1, result_.best_us);
        }
        cuda("cuMemcpyDtoH_v2", values_.data(), output_, bytes());
        const int offset = ranks_ * (ranks_ + 1) / 2;
        for (std::size_t i = 0; i < values_.size(); ++i) {
            if (values_[i] != static_cast<float>(static_cast<int>(i % kPeriod) * ranks_ + offset)) {
                return false;
            }
        }
        return true;
    }

    // Polls until the default stream is idle, and checks for asynchronous NCCL errors meanwhile. After a network error
    // NCCL's GPU kernel keeps running, so a blocking wait would never return.
    void wait_for_stream() {
        const auto query = function<void*>(driver_, "cuStreamQuery");
        const auto async_error = function<void*, int*>(RTLD_DEFAULT, "ncclCommGetAsyncError");
        int state = 0;
        while ((state = query(nullptr)) == kCudaNotReady) {
            int error = 0;
            async_error(communicator_, &error);
            check_nccl("ncclAllReduce", error);
            ::sched_yield();
        }
        check_cuda("ncclAllReduce", state);
    }

    [[nodiscard]] std::size_t bytes() const {
        return values_.size() * sizeof(float);
    }

    const Settings& settings_;
    int rank_;
    int ranks_;
    int device_;
    void* driver_ = nullptr;
    void* communicator_ = nullptr;
    void* input_ = nullptr;  // This is a CUdeviceptr, which has the size of a pointer.
    void* output_ = nullptr;
    std::vector<float> values_;
    AllReduce result_;
};

}  // namespace

void run_nccl_rank(const Settings& settings) {
    NcclRank(settings).run();
}

}  // namespace ddl::commands::health
