#include "stacks/frame_names.hpp"

#include <cxxabi.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <set>
#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"

namespace ddl::stacks {
namespace {

constexpr std::size_t kLongestFunction = 120;

std::string base_name(std::string_view path) {
    return std::string(path.substr(path.rfind('/') + 1));
}

// A compiler records paths such as "build/../src/train.cpp".
std::string normal_path(std::string_view path) {
    return std::filesystem::path(path).lexically_normal().string();
}

// A word, an operator's name such as "operator<<" or "operator()", or one other character.
std::string_view first_token(std::string_view text) {
    const auto end = std::ranges::find_if(text, [](unsigned char c) { return std::isalnum(c) == 0 && c != '_'; });
    const std::string_view word(text.begin(), end);
    if (word != "operator") {
        return word.empty() ? text.substr(0, 1) : word;
    }
    const bool is_call = text.substr(word.size()).starts_with("()");
    return text.substr(0, is_call ? word.size() + 2 : text.find_first_not_of("<=>-", word.size()));
}

// "f<void (int)>::{lambda(int)#1}::operator()(int)" gives "f<...>::{...}::operator()".
std::string without_arguments(std::string_view function) {
    std::string name;
    int depth = 0;
    while (!function.empty() && (depth > 0 || function.front() != '(')) {
        const std::string_view token = first_token(function);
        function.remove_prefix(token.size());
        if (depth > 0 && (token == ">" || token == "}")) {
            --depth;
        }
        if (depth == 0) {
            name += token;
        }
        if ((token == "<" || token == "{") && depth++ == 0) {
            name += "...";
        }
    }
    return std::string(trim(name));
}

// Without a symbol's version, the compiler's suffixes such as ".cold", ABI tags and anonymous namespaces.
std::string demangled(std::string_view symbol) {
    const std::string bare(symbol.substr(0, symbol.find_first_of("@.", 1)));
    int status = 0;
    const std::unique_ptr<char, decltype(&std::free)> text(
        bare.starts_with("_Z") ? abi::__cxa_demangle(bare.c_str(), nullptr, nullptr, &status) : nullptr, &std::free);
    std::string name = text ? text.get() : bare;
    for (const std::string_view noise : {"(anonymous namespace)::", "[abi:cxx11]"}) {
        for (std::size_t at = name.find(noise); at != std::string::npos; at = name.find(noise)) {
            name.erase(at, noise.size());
        }
    }
    return name;
}

// Templates and tensors fill lines, and the name says enough. A template's name comes behind its return type.
std::string short_name(std::string_view function) {
    std::string name = without_arguments(function);
    name.erase(0, name.rfind(' ', name.find("operator")) + 1);
    return name.size() > kLongestFunction ? name.substr(0, kLongestFunction) + "..." : name;
}

// "main::lambda#2" of "std::thread::_State_impl<...<main(int)::{lambda(int)#2}> >::_M_run()"; clang calls it
// "main::$_1".
std::string lambda_in(std::string_view function) {
    const std::size_t at = std::min(function.find("::{lambda"), function.find("::$_"));
    if (at == std::string_view::npos) {
        return "";
    }
    std::size_t begin = at;
    for (int depth = 0; begin > 0; --begin) {
        const char c = function[begin - 1];
        depth += c == ')' || c == '>' ? 1 : c == '(' || c == '<' ? -1 : 0;
        if (depth < 0 || (depth == 0 && c == ' ' && !function.substr(begin).starts_with("const"))) {
            break;
        }
    }
    constexpr std::string_view kDigits = "0123456789";
    const std::string_view number = function.substr(std::min(function.find_first_of("#$", at), function.size()));
    const std::string_view digits = number.substr(std::min(number.find_first_of(kDigits), number.size()));
    return concat({short_name(function.substr(begin, at - begin)), "::lambda#",
                   digits.substr(0, digits.find_first_not_of(kDigits))});
}

// A static program has the runtime's functions in its own file.
bool is_runtime(const wire::Frame& frame) {
    return starts_with_any(frame.module, {"libc.so", "libc-2.", "libpthread", "ld-linux", "libstdc++", "libc++",
                                          "libgcc_s", "libgomp", "libomp", "ddlaunch-shim", "[vdso"}) ||
           starts_with_any(frame.function, {"__libc_", "__clone", "execute_native_thread_routine"}) ||
           frame.function == "start_thread" || frame.function == "clone" || frame.function == "clone3";
}

// What runs before main() or a thread's function: the runtime, and in the main thread the program's _start.
std::span<const NativeFrame* const> without_startup(std::span<const NativeFrame* const> frames) {
    const auto in_runtime = [](const NativeFrame* frame) {
        return is_runtime(frame->calls.back());
    };
    auto last = frames.rbegin();
    last += frames.size() > 1 && in_runtime(last[1]) ? 1 : 0;
    last = std::find_if_not(last, frames.rend(), in_runtime);
    return last == frames.rend() ? frames : frames.first(static_cast<std::size_t>(frames.rend() - last));
}

std::string entry_of(std::span<const NativeFrame* const> frames) {
    std::string entry;
    bool is_next = true;
    for (auto outer = frames.rbegin(); outer != frames.rend(); ++outer) {
        const NativeFrame& frame = **outer;
        is_next = is_next || frame.is_task;
        if (!frame.entry.empty()) {
            if (!std::exchange(is_next, false)) {
                break;
            }
            entry = frame.entry;
        }
        is_next = is_next || frame.calls_task;
    }
    return entry;
}

}  // namespace

void NativeFrame::add(const CodePlace& place) {
    const std::string function = demangled(place.symbol);
    wire::Frame frame{short_name(function), base_name(place.module), normal_path(place.file), place.line};
    is_task = frame.function.starts_with("std::_Function_handler<");
    calls_task = calls_task || frame.function.starts_with("std::function<");
    if (place.is_inlined && std::string_view(place.file).find("/include/c++/") != std::string_view::npos) {
        return;
    }
    if (function.empty()) {
        std::array<char, 32> offset{};
        std::snprintf(offset.data(), offset.size(), "0x%llx", static_cast<unsigned long long>(place.offset));
        frame.function = offset.data();
        frame.module += *place.build_id == '\0' ? "" : concat({", build id ", place.build_id});
    }
    if (!place.is_inlined && !is_runtime(frame)) {
        entry = lambda_in(function);
        entry = entry.empty() ? frame.function : entry;
        entry = entry.starts_with("std::") ? "" : entry;
    }
    calls.push_back(std::move(frame));
}

wire::Stack native_stack(std::span<const NativeFrame* const> frames) {
    wire::Stack stack{.thread = entry_of(without_startup(frames))};
    std::set<const NativeFrame*> seen;
    for (const NativeFrame* const frame : without_startup(frames)) {
        if (!seen.insert(frame).second) {
            continue;
        }
        if (!stack.frames.empty() && is_runtime(stack.frames.back()) && is_runtime(frame->calls.back())) {
            stack.frames.pop_back();
        }
        stack.frames.insert(stack.frames.end(), frame->calls.begin(), frame->calls.end());
    }
    constexpr std::ptrdiff_t kInner = 40;
    constexpr std::ptrdiff_t kOuter = 10;
    if (std::ssize(stack.frames) > kInner + kOuter + 1) {
        *stack.frames.erase(stack.frames.begin() + kInner, stack.frames.end() - kOuter - 1) = {"..."};
    }
    return stack;
}

// Thread 812 (idle): "MainThread", then its frames, indented: "    wait (threading.py:320)"
wire::Frames frames_of_py_spy(std::string_view dump) {
    wire::Frames frames;
    bool inside = false;
    for (const std::string_view line : split(dump, '\n')) {
        if (line.starts_with("Thread ")) {
            inside = line.find("\"MainThread\"") != std::string_view::npos;
        } else if (inside && line.starts_with("    ")) {
            frames.push_back(wire::parse_frame(trim(line)));
        }
    }
    return frames;
}

}  // namespace ddl::stacks
