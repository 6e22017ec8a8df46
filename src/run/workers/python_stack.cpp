#include "run/workers/python_stack.hpp"

#include <fcntl.h>

#include "os/procfs.hpp"
#include "run/workers/frame_names.hpp"
#include "wire/symbols.hpp"

namespace ddl::run {

std::optional<PythonProcess> PythonProcess::open(pid_t pid) {
    const std::string process = "/proc/" + std::to_string(pid);
    const std::string text = os::read_whole(process + "/maps").value_or("");
    for (const wire::Mapping& mapping : wire::parse_memory_map(text)) {
        const std::optional<int> minor = wire::python_minor(mapping.path);
        if (!minor) {
            continue;
        }
        const os::Fd file(::open((process + "/root" + mapping.path).c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
        if (const auto runtime = wire::address_of_object(reader_of(file), mapping, "_PyRuntime")) {
            PythonProcess python;
            python.memory_.reset(::open((process + "/mem").c_str(), O_RDONLY | O_CLOEXEC));
            python.runtime_ = *runtime;
            python.minor_ = *minor;
            return python;
        }
    }
    return std::nullopt;
}

// A frame's members lie together, and often its callers' too, so one read serves many.
std::optional<std::vector<std::string>> PythonProcess::stack(std::size_t max_frames) {
    constexpr std::uint64_t kBlockBytes = 2048;
    const wire::ReadAt read = reader_of(memory_);
    std::map<std::uint64_t, std::string> blocks;
    const auto read_by_blocks = [&read, &blocks](std::uint64_t address, std::size_t size) {
        const std::uint64_t offset = address % kBlockBytes;
        if (offset + size > kBlockBytes) {
            return read(address, size);
        }
        std::string& block = blocks[address - offset];
        if (block.empty()) {
            block = read(address - offset, kBlockBytes);
        }
        return offset < block.size() ? block.substr(offset, size) : "";
    };
    return wire::python_frames(read_by_blocks, runtime_, minor_, max_frames, &frames_);
}

std::optional<std::vector<std::string>> python_stack(pid_t pid) {
    std::optional<PythonProcess> python = PythonProcess::open(pid);
    return python ? python->stack(wire::kMostFrames) : std::nullopt;
}

bool is_in_main_module(pid_t pid) {
    const std::optional<std::vector<std::string>> frames = python_stack(pid);
    return frames && !frames->empty() &&
           (frames->size() >= wire::kMostFrames || frames->back().starts_with("<module> (") ||
            frames->back().starts_with("_run_module_as_main ("));
}

}  // namespace ddl::run
