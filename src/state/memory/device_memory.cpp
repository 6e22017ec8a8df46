#include "state/memory/device_memory.hpp"

#include <sys/mman.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "base/concat.hpp"
#include "worker/agent_notes.hpp"

namespace ddl::state {
namespace {

// A copy below this size does not pin its target. Otherwise a few small values on a device would cause a large state
// that is mostly in host memory to be pinned.
constexpr std::size_t kMinBytesToPin = std::size_t{64} << 10U;
constexpr std::size_t kUnmappedPieceBytes = std::size_t{4} << 20U;

// Pre-faults the pages of `memory`. A resume often loads into memory that was never touched, and one madvise() call is
// cheaper than a page fault for each page. Before Linux 5.14 the call fails, and the copy faults the pages in.
void populate_for_writing(std::span<char> memory) {
    // This is MADV_POPULATE_WRITE, which glibc defines only since version 2.35.
    constexpr int kPopulateWrite = 23;
    constexpr std::size_t kMinBytes = std::size_t{256} << 10U;
    if (memory.size() >= kMinBytes) {
        const auto page_bytes = static_cast<std::uintptr_t>(::sysconf(_SC_PAGESIZE));
        const std::size_t offset = reinterpret_cast<std::uintptr_t>(memory.data()) % page_bytes;
        ::madvise(memory.data() - offset, memory.size() + offset, kPopulateWrite);
    }
}

// Copies host memory with a system call, which returns an error instead of crashing if `from` is no longer mapped.
// `from` is passed as the call's local side, because the remote side cannot be memory that a device driver has mapped.
bool copy_through_kernel(char* to, std::string_view from) {
    const iovec source{const_cast<char*>(from.data()), from.size()};
    const iovec target{to, from.size()};
    return ::process_vm_writev(::getpid(), &source, 1, &target, 1, 0) == std::ssize(from);
}

void warn_of_refused_pin(int error) {
    static std::atomic<bool> has_warned = false;
    if (!has_warned.exchange(true)) {
        worker::tell_user(LogLevel::kWarning,
                          concat({"snapshots: copies from the GPU are slower, because host memory cannot be pinned: ",
                                  "cuMemHostRegister failed with CUDA error ", std::to_string(error)}));
    }
}

void warn_of_copies(const std::string& warning) {
    if (!warning.empty()) {
        worker::tell_user(LogLevel::kWarning, "snapshots: " + warning);
    }
}

template <class Call>
void repeat_if_refused(const Call& call) try {
    call();
} catch (const CopyFailed& error) {
    call();
    report_repeated_copy(error.what());
}

}  // namespace

CopyWay& copy_way() {
    // The object is never destroyed, because the destructor of a static object may still end a snapshot.
    static auto* const way = new CopyWay;
    return *way;
}

void report_repeated_copy(std::string_view error) {
    warn_of_copies(copy_way().on_repeated(error));
}

void report_end_of_snapshot() {
    warn_of_copies(copy_way().on_snapshot_ended());
}

bool can_copy_host_memory_safely() {
    char target = 0;
    return copy_through_kernel(&target, "x");
}

// Keeps a CUDA context current for its lifetime. It also switches the thread to the relaxed capture mode, which allows
// our driver calls while another thread captures a CUDA graph.
class DeviceMemory::Scope {
public:
    Scope(const CudaDriver& driver, const CudaDriver::Location& location) : driver_(driver), location_(location) {
        void* const context = location.context != nullptr ? location.context : context_of_device();
        check_driver(driver_.push_context(context), "cuCtxPushCurrent");
        driver_.exchange_capture_mode(&capture_mode_);
    }
    Scope(const Scope&) = delete;
    Scope& operator=(const Scope&) = delete;
    ~Scope() {
        drop_stream();
        driver_.exchange_capture_mode(&capture_mode_);
        void* popped = nullptr;
        driver_.pop_context(&popped);
        if (retained_device_) {
            driver_.release_primary_context(*retained_device_);
        }
    }

    [[nodiscard]] const CudaDriver::Location& location() const {
        return location_;
    }

    void start_copy(char* to, std::string_view from) {
        if (stream_ == nullptr) {
            check_driver(driver_.create_stream(&stream_, CudaDriver::kNonBlockingStream), "cuStreamCreate");
        }
        const auto address = reinterpret_cast<std::uintptr_t>(from.data());
        check_driver(driver_.to_host(to, address, from.size(), stream_), "cuMemcpyDtoHAsync");
    }

    void finish_copies() {
        if (stream_ != nullptr) {
            check_driver(driver_.synchronize_stream(stream_), "cuStreamSynchronize");
        }
    }

    // Waits for the copies that were started, ignores their errors, and destroys the stream.
    void drop_stream() noexcept {
        if (void* const stream = std::exchange(stream_, nullptr)) {
            driver_.synchronize_stream(stream);
            driver_.destroy_stream(stream);
        }
    }

    void await_context() const {
        check_driver(driver_.synchronize_context(), "cuCtxSynchronize");
    }

    // Copies from the device with the driver's blocking call. The bytes pass through a buffer on the heap, because the
    // target may be pinned, and that pinning may be the reason why the asynchronous copy failed.
    void copy_plainly(char* to, std::string_view from) const {
        if (driver_.to_host_blocking == nullptr) {
            throw CopyFailed("a fast copy has failed, and the driver lacks cuMemcpyDtoH");
        }
        std::string piece;
        for (std::size_t done = 0; done < from.size(); done += piece.size()) {
            piece.resize(std::min(from.size() - done, kUnmappedPieceBytes));
            const auto address = reinterpret_cast<std::uintptr_t>(from.data() + done);
            check_driver(driver_.to_host_blocking(piece.data(), address, piece.size()), "cuMemcpyDtoH");
            piece.copy(to + done, piece.size());
        }
    }

private:
    // Returns the thread's context if that is on the memory's device, and otherwise the device's primary context.
    void* context_of_device() {
        int device = 0;
        check_driver(driver_.get_device(&device, location_.ordinal), "cuDeviceGet");
        void* context = nullptr;
        int current = 0;
        const bool has_context = driver_.get_current_context(&context) == 0 && context != nullptr;
        if (has_context && driver_.get_current_device(&current) == 0 && current == device) {
            return context;
        }
        check_driver(driver_.retain_primary_context(&context, device), "cuDevicePrimaryCtxRetain");
        retained_device_ = device;
        return context;
    }

    const CudaDriver& driver_;
    const CudaDriver::Location location_;
    std::optional<int> retained_device_;
    // The constructor swaps this value with the thread's capture mode, and the destructor swaps it back.
    int capture_mode_ = CudaDriver::kRelaxedCaptureMode;
    void* stream_ = nullptr;
};

DeviceMemory::DeviceMemory(Ways ways)
    : driver_(CudaDriver::find()),
      ways_(ways),
      is_plain_(driver_ != nullptr && ways == Ways::kFastOrPlain && copy_way().is_plain()) {
}

DeviceMemory::~DeviceMemory() = default;

bool DeviceMemory::enter(std::string_view buffer) {
    if (driver_ == nullptr || buffer.empty()) {
        return false;
    }
    CudaDriver::Location location;
    repeat_if_refused([this, &location, buffer] { location = driver_->locate(&buffer.front()); });
    if (location.is_device && (!scope_ || scope_->location() != location)) {
        finish_copies();
        scope_.reset();
        repeat_if_refused([this, &location] { scope_ = std::make_unique<Scope>(*driver_, location); });
    }
    return location.is_device;
}

bool DeviceMemory::await_work(std::string_view buffer) {
    const bool is_device = enter(buffer);
    if (is_device && std::ranges::count(idle_, scope_->location()) == 0) {
        const auto began = std::chrono::steady_clock::now();
        repeat_if_refused([this] { scope_->await_context(); });
        time_waited_ += std::chrono::steady_clock::now() - began;
        idle_.push_back(scope_->location());
    }
    return is_device;
}

// Pins the pages, and returns a handle that unpins them. Returns null if the driver refuses, which only makes copies
// slower. The handle looks up the context again when it unpins, because the program may have destroyed the context, and
// the pages' registration with it.
std::shared_ptr<void> DeviceMemory::pin(std::span<char> pages) {
    if (const int error = driver_->pin(pages.data(), pages.size(), CudaDriver::kPinForAllContexts); error != 0) {
        warn_of_refused_pin(error);
        return nullptr;
    }
    const auto unpin = [driver = driver_](char* start) {
        std::optional<Scope> scope;
        try {
            if (const CudaDriver::Location location = driver->locate(start); location.context != nullptr) {
                scope.emplace(*driver, location);
            }
        } catch (const ddlaunch::CheckpointError&) {  // NOLINT(bugprone-empty-catch): the context has failed
        }
        driver->unpin(start);
    };
    return {pages.data(), unpin};
}

void DeviceMemory::on_fast_way_failed(const CopyFailed& error) {
    if (ways_ == Ways::kOnlyFast) {
        throw error;
    }
    is_plain_ = true;
    failure_ = error.what();
}

void DeviceMemory::start_copy(char* to, std::string_view from) {
    if (!enter(from)) {
        if (!copy_through_kernel(to, from)) {
            throw_checkpoint_error("memory was freed before wait_copied()");
        }
        return;
    }
    unfinished_.push_back({to, from});
    try {
        if (!is_plain_) {
            scope_->start_copy(to, from);
        }
    } catch (const CopyFailed& error) {
        on_fast_way_failed(error);
    }
}

// The copy is split at the borders of the pinned ranges. CUDA refuses a copy that crosses such a border, even if the
// next range is pinned too.
std::chrono::nanoseconds DeviceMemory::start_copy(PinnableMapping& to, std::uint64_t position, std::string_view from) {
    const bool is_worth_pinning = from.size() >= kMinBytesToPin && !is_plain_;
    auto began = std::chrono::steady_clock::now();
    to.populate(position, from.size());
    std::chrono::nanoseconds growth_time = std::chrono::steady_clock::now() - began;
    while (!from.empty()) {
        if (is_worth_pinning && to.wants_pin(position) && enter(from)) {
            finish_copies();
            began = std::chrono::steady_clock::now();
            to.pin(position, [this](std::span<char> pages) { return pin(pages); });
            growth_time += std::chrono::steady_clock::now() - began;
        }
        const std::string_view piece = from.substr(0, to.next_border(position) - position);
        start_copy(to.at(position), piece);
        position += piece.size();
        from.remove_prefix(piece.size());
    }
    return growth_time;
}

// Waits for the started copies. An error may belong to any copy on the stream, so all unfinished copies are then
// repeated.
void DeviceMemory::finish_copies() {
    const std::vector<StartedCopy> copies = std::exchange(unfinished_, {});
    try {
        if (scope_ && !is_plain_) {
            scope_->finish_copies();
        }
    } catch (const CopyFailed& error) {
        on_fast_way_failed(error);
    }
    if (!is_plain_) {
        return;
    }
    const std::string failure = std::exchange(failure_, {});
    if (!failure.empty()) {
        scope_->drop_stream();
    }
    for (const auto& [to, from] : copies) {
        scope_->copy_plainly(to, from);
    }
    if (!failure.empty()) {
        report_repeated_copy(failure);
    }
}

// If any buffer is on a device, the target is extended to its final size first, so that it is pinned in few pieces.
void DeviceMemory::append(StateBuffer& to, const std::vector<std::string_view>& buffers) {
    std::uint64_t size = 0;
    bool has_device_memory = false;
    for (const std::string_view buffer : buffers) {
        size += buffer.size();
        has_device_memory = await_work(buffer) || has_device_memory;
    }
    std::uint64_t offset = to.size();
    if (has_device_memory) {
        to.extend(size);
    }
    for (const std::string_view buffer : buffers) {
        write_at(to, offset, buffer);
        offset += buffer.size();
    }
}

void DeviceMemory::write_at(StateBuffer& to, std::uint64_t offset, std::string_view from) {
    if (!await_work(from)) {
        to.write_at(offset, from);
        return;
    }
    if (PinnableMapping* const mapping = offset + from.size() <= to.size() ? to.mapping() : nullptr) {
        to.add_growth_time(start_copy(*mapping, kCheckpointHeaderBytes + offset, from));
        finish_copies();
        return;
    }
    std::string piece;
    for (std::size_t done = 0; done < from.size(); done += piece.size()) {
        piece.resize(std::min(from.size() - done, kUnmappedPieceBytes));
        start_copy(piece.data(), from.substr(done, piece.size()));
        finish_copies();
        to.write_at(offset + done, piece);
    }
}

// The context is synchronized after the copy, because cuMemcpyHtoD from pageable memory may return before the data has
// reached the device.
void DeviceMemory::fill(std::span<char> to, std::string_view from) {
    if (!await_work({to.data(), to.size()})) {
        populate_for_writing(to);
        from.copy(to.data(), to.size());
        return;
    }
    const auto address = reinterpret_cast<std::uintptr_t>(to.data());
    repeat_if_refused([this, address, from, size = to.size()] {
        check_driver(driver_->to_device(address, from.data(), size), "cuMemcpyHtoD");
        scope_->await_context();
    });
}

}  // namespace ddl::state
