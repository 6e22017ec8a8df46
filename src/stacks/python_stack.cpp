#include "stacks/python_stack.hpp"

#include <fcntl.h>

#include <filesystem>

#include "core/stacks/threads.hpp"
#include "os/procfs.hpp"
#include "stacks/process_files.hpp"

namespace ddl::stacks {

std::optional<PythonProcess> PythonProcess::open(pid_t pid) {
    const std::string process = "/proc/" + std::to_string(pid);
    for (const Mapping& mapping : mappings_of(pid)) {
        const std::optional<int> minor = python_minor(mapping.path);
        if (!minor) {
            continue;
        }
        const os::Fd file = open_mapped_file(pid, mapping.path);
        if (const auto runtime = address_of_object(reader_of(file), mapping, "_PyRuntime")) {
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
std::optional<wire::Frames> PythonProcess::stack(std::size_t max_frames) {
    constexpr std::uint64_t kBlockBytes = 2048;
    const ReadAt read = reader_of(memory_);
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
    return python_frames(read_by_blocks, runtime_, minor_, max_frames, &frames_);
}

std::vector<PythonThread> PythonProcess::threads(std::size_t max_frames) const {
    return python_threads(reader_of(memory_), runtime_, minor_, max_frames);
}

std::vector<wire::Frames> PythonProcess::all_stacks(std::size_t max_frames) const {
    std::vector<wire::Frames> stacks;
    for (PythonThread& thread : threads(max_frames)) {
        if (!core::is_recorder_thread(thread.frames)) {
            stacks.push_back(std::move(thread.frames));
        }
    }
    return stacks;
}

std::string PythonProcess::source() const {
    return python_source(reader_of(memory_), runtime_, minor_);
}

std::optional<wire::Frames> python_stack(pid_t pid) {
    std::optional<PythonProcess> python = PythonProcess::open(pid);
    return python ? python->stack(kMostFrames) : std::nullopt;
}

bool is_python_interpreter(pid_t pid) {
    std::error_code error;
    const auto program = std::filesystem::read_symlink("/proc/" + std::to_string(pid) + "/exe", error);
    return program.filename().string().starts_with("python") ||
           os::read_process(pid).value_or(os::ProcessFacts()).command.starts_with("python");
}

std::optional<bool> is_in_main_module(pid_t pid) {
    std::optional<PythonProcess> python = PythonProcess::open(pid);
    if (!python) {
        return std::nullopt;
    }
    const std::optional<wire::Frames> frames = python->stack(kMostFrames);
    return frames && !frames->empty() &&
           (frames->size() >= kMostFrames || frames->back().function == "<module>" ||
            frames->back().function == "_run_module_as_main");
}

}  // namespace ddl::stacks
