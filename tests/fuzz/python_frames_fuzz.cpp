// Arbitrary bytes as the memory of a Python: the frames are bounded and plain text.
//
// The first byte chooses the version. Addresses wrap around, so that a mutated pointer still leads somewhere.
#include <algorithm>
#include <string>
#include <string_view>

#include "core/stacks/sample_roles.hpp"
#include "fuzz_target.hpp"
#include "stacks/python_frames.hpp"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    using namespace ddl;
    const std::string_view input(reinterpret_cast<const char*>(data), size);
    const auto minor = stacks::python_minor(input);
    fuzz::promise(!minor || (*minor >= 0 && *minor < 100), "a minor version is small");
    fuzz::promise(core::waiting_lines(input).lines.size() <= size, "as a source file, the bytes have few lines");
    static_cast<void>(core::role_of_section(input));
    if (size < 2) {
        return 0;
    }
    const auto memory = [bytes = input.substr(1)](std::uint64_t address, std::size_t wanted) {
        return std::string(bytes.substr(address % bytes.size(), wanted));
    };
    const auto frames = stacks::python_frames(memory, 0, data[0] % 16).value_or(wire::Frames());
    fuzz::promise(frames.size() <= stacks::kMostFrames, "the frames have a limit");
    fuzz::promise(stacks::python_source(memory, 0, data[0] % 16).size() <= 4096, "a path has a limit");
    for (const std::string& frame : stack_lines(frames)) {
        fuzz::promise(std::all_of(frame.begin(), frame.end(), [](char c) { return c >= ' ' && c <= '~'; }), "plain");
    }
    return 0;
}
