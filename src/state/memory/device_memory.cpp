#include "state/memory/device_memory.hpp"

#include <sys/mman.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

#include "worker/agent_notes.hpp"

namespace ddl::state {
namespace {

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

// Reads from the device with the driver's blocking call, into ordinary memory. The pinning of the ring's slots may be
// the reason why the fast way has failed.
void read_plainly(const CudaDriver& driver, std::span<const ByteCopy> copies, const SegmentReader& reader) {
    if (driver.to_host_blocking == nullptr) {
        throw CopyFailed("a fast copy has failed, and the driver lacks cuMemcpyDtoH");
    }
    std::string piece;
    for (const SlotLoad& load : pack_into_slots(copies)) {
        for (const SlotSegment& segment : load) {
            piece.resize(segment.size);
            const char* const from = copies[segment.buffer].from.data() + segment.offset;
            check_driver(driver.to_host_blocking(piece.data(), from, piece.size()), "cuMemcpyDtoH");
            reader(segment.buffer, segment.offset, piece);
        }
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

DeviceMemory::DeviceMemory(Ways ways)
    : driver_(CudaDriver::find()),
      ways_(ways),
      is_plain_(driver_ != nullptr && ways == Ways::kFastOrPlain && copy_way().is_plain()) {
}

CudaDriver::Location DeviceMemory::locate(std::string_view buffer) const {
    CudaDriver::Location location;
    if (driver_ != nullptr && !buffer.empty()) {
        repeat_if_refused([this, &location, buffer] { location = driver_->locate(&buffer.front()); });
    }
    return location;
}

bool DeviceMemory::enter(std::string_view buffer) {
    const CudaDriver::Location location = locate(buffer);
    if (location.is_device && (!scope_ || scope_->location() != location)) {
        finish_copies();
        scope_.reset();
        repeat_if_refused([this, &location] { scope_ = std::make_unique<CudaScope>(*driver_, location); });
    }
    return location.is_device;
}

bool DeviceMemory::await_work(std::string_view buffer) {
    const bool is_device = enter(buffer);
    if (is_device && std::ranges::count(idle_, scope_->location()) == 0) {
        const auto began = std::chrono::steady_clock::now();
        repeat_if_refused([this] { scope_->await_work(); });
        time_waited_ += std::chrono::steady_clock::now() - began;
        idle_.push_back(scope_->location());
    }
    return is_device;
}

void DeviceMemory::add_copy(char* to, std::string_view from) {
    if (enter(from)) {
        unfinished_.push_back({to, from});
    } else if (!copy_through_kernel(to, from)) {
        throw_checkpoint_error("memory was freed before wait_copied()");
    }
}

std::chrono::nanoseconds DeviceMemory::add_copy(SharedMapping& to, std::uint64_t position, std::string_view from) {
    const auto began = std::chrono::steady_clock::now();
    to.populate(position, from.size());
    const std::chrono::nanoseconds growth_time = std::chrono::steady_clock::now() - began;
    add_copy(to.at(position), from);
    return growth_time;
}

void DeviceMemory::finish_copies() {
    const std::vector<ByteCopy> copies = std::exchange(unfinished_, {});
    read_in_any_way(copies, copy_to_targets(copies));
}

// An error of the fast way may belong to any of the copies, so all of them are repeated.
void DeviceMemory::read_in_any_way(std::span<const ByteCopy> copies, const SegmentReader& reader) {
    if (copies.empty()) {
        return;
    }
    if (is_plain_) {
        read_plainly(*driver_, copies, reader);
        return;
    }
    try {
        read_from_device(*scope_, copies, reader, Urgency::kAwaited);
    } catch (const CopyFailed& error) {
        if (ways_ == Ways::kOnlyFast) {
            throw;
        }
        is_plain_ = true;
        read_plainly(*driver_, copies, reader);
        report_repeated_copy(error.what());
    }
}

void DeviceMemory::read(std::span<const std::string_view> buffers, const SegmentReader& reader) {
    std::vector<ByteCopy> on_devices(buffers.size());
    for (std::size_t index = 0; index < buffers.size(); ++index) {
        if (await_work(buffers[index])) {
            on_devices[index].from = buffers[index];
        } else {
            reader(index, 0, buffers[index]);
        }
    }
    for_each_device(
        on_devices, [](const ByteCopy& copy) { return copy.from; },
        [this, &reader](std::span<const ByteCopy> copies) { read_in_any_way(copies, reader); });
}

// Calls `transfer` once for each context, while that context is current. It gets a list that is as long as `copies`,
// in which the copies of all other contexts are empty. `device_side` returns the memory of a copy that is on a device.
void DeviceMemory::for_each_device(std::vector<ByteCopy> copies, std::string_view (*device_side)(const ByteCopy&),
                                   const std::function<void(std::span<const ByteCopy>)>& transfer) {
    for (std::size_t first = 0; first < copies.size(); ++first) {
        if (!enter(device_side(copies[first]))) {
            continue;
        }
        std::vector<ByteCopy> of_context(copies.size());
        for (std::size_t index = first; index < copies.size(); ++index) {
            if (index == first || locate(device_side(copies[index])) == scope_->location()) {
                std::swap(of_context[index], copies[index]);
            }
        }
        transfer(of_context);
    }
}

// If any buffer is on a device, the target is extended to its final size first, so that all copies can run together.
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
        start_writing(to, offset, buffer);
        offset += buffer.size();
    }
    finish_copies();
}

void DeviceMemory::write_at(StateBuffer& to, std::uint64_t offset, std::string_view from) {
    start_writing(to, offset, from);
    finish_copies();
}

void DeviceMemory::start_writing(StateBuffer& to, std::uint64_t offset, std::string_view from) {
    if (!await_work(from)) {
        to.write_at(offset, from);
        return;
    }
    if (SharedMapping* const mapping = offset + from.size() <= to.size() ? to.mapping() : nullptr) {
        to.add_growth_time(add_copy(*mapping, kCheckpointHeaderBytes + offset, from));
        return;
    }
    std::string piece;
    for (std::size_t done = 0; done < from.size(); done += piece.size()) {
        piece.resize(std::min(from.size() - done, kSlotBytes));
        add_copy(piece.data(), from.substr(done, piece.size()));
        finish_copies();
        to.write_at(offset + done, piece);
    }
}

void DeviceMemory::fill(std::span<const ByteCopy> copies) {
    const auto target_of = [](const ByteCopy& copy) {
        return std::string_view(copy.to, copy.from.size());
    };
    std::vector<ByteCopy> to_devices;
    for (const ByteCopy& copy : copies) {
        if (await_work(target_of(copy))) {
            to_devices.push_back(copy);
        } else {
            populate_for_writing({copy.to, copy.from.size()});
            copy.from.copy(copy.to, copy.from.size());
        }
    }
    for_each_device(std::move(to_devices), target_of, std::bind_front(&DeviceMemory::fill_device, this));
}

// The plain way synchronizes the context, because cuMemcpyHtoD from pageable memory may return before the data has
// reached the device.
void DeviceMemory::fill_device(std::span<const ByteCopy> copies) try {
    write_to_device(*scope_, copies);
} catch (const CopyFailed& error) {
    for (const auto& [to, from] : copies) {
        check_driver(from.empty() ? 0 : driver_->to_device_blocking(to, from.data(), from.size()), "cuMemcpyHtoD");
    }
    scope_->await_work();
    report_repeated_copy(error.what());
}

}  // namespace ddl::state
