#include "run/workers/python_stack.hpp"

#include <fcntl.h>

#include <fstream>
#include <iterator>

#include "os/fd.hpp"
#include "run/workers/frame_names.hpp"
#include "wire/python_frames.hpp"
#include "wire/symbols.hpp"

namespace ddl::run {

std::optional<std::vector<std::string>> python_stack(pid_t pid) {
    const std::string process = "/proc/" + std::to_string(pid);
    std::ifstream map(process + "/maps");
    const std::string text(std::istreambuf_iterator<char>(map), {});
    for (const wire::Mapping& mapping : wire::parse_memory_map(text)) {
        const std::optional<int> minor = wire::python_minor(mapping.path);
        if (!minor) {
            continue;
        }
        const os::Fd file(::open((process + "/root" + mapping.path).c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
        if (const auto runtime = wire::address_of_object(reader_of(file), mapping, "_PyRuntime")) {
            const os::Fd memory(::open((process + "/mem").c_str(), O_RDONLY | O_CLOEXEC));
            return wire::python_frames(reader_of(memory), *runtime, *minor);
        }
    }
    return std::nullopt;
}

bool is_in_main_module(pid_t pid) {
    const std::optional<std::vector<std::string>> frames = python_stack(pid);
    return frames && !frames->empty() &&
           (frames->size() >= wire::kMostFrames || frames->back().starts_with("<module> (") ||
            frames->back().starts_with("_run_module_as_main ("));
}

}  // namespace ddl::run
