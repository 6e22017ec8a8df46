#include "wire/stack.hpp"

#include "base/concat.hpp"
#include "base/text.hpp"

namespace ddl::wire {
namespace {

std::string frame_text(const Frame& frame) {
    const std::string& place = frame.file.empty() ? frame.module : frame.file;
    const std::string line = frame.line > 0 ? ":" + std::to_string(frame.line) : "";
    return place.empty() ? frame.function : concat({frame.function, " (", place, line, ")"});
}

std::string native_line(const Frame& frame) {
    return frame.line > 0 ? concat({frame.function, " at ", frame.file, ":", std::to_string(frame.line)})
                          : frame_text(frame);
}

std::string python_line(const Frame& frame) {
    return frame.line > 0
               ? concat({"File \"", frame.file, "\", line ", std::to_string(frame.line), ", in ", frame.function})
               : frame_text(frame);
}

std::vector<std::string> texts_by(std::string (*text_of)(const Frame&), const Frames& frames) {
    std::vector<std::string> texts(frames.size());
    std::ranges::transform(frames, texts.begin(), text_of);
    return texts;
}

// Whether the stack is of native code: it has no Python frame, and some frame names a module or a file. Frames in
// "<string>" or in a script without a suffix count as Python. A placeholder frame that only describes the state of a
// process has neither a module nor a file, so it does not make a stack native.
bool is_native(const Frames& frames) {
    const auto is_of_python = [](const Frame& frame) {
        return frame.is_python() || frame.file.starts_with('<') || frame.function == "<module>" ||
               (!frame.file.empty() && frame.module.ends_with(frame.file));
    };
    const auto has_place = [](const Frame& frame) {
        return !frame.module.empty() || !frame.file.empty();
    };
    return std::ranges::none_of(frames, is_of_python) && std::ranges::any_of(frames, has_place);
}

// Whether the frame belongs to the C++ standard library. If the frame's source path is known, the path decides rather
// than the function's name, because a program may specialise a template in std::.
bool is_in_cpp_library(const Frame& frame) {
    if (frame.file.find('/') != std::string::npos) {
        // Debian keeps some headers in /usr/include/x86_64-linux-gnu/c++/.
        return frame.file.find("/c++/", frame.file.find("/include/")) != std::string::npos ||
               frame.file.contains("/libstdc++-v3/");
    }
    return starts_with_any(frame.module, {"libstdc++", "libc++", "libgcc_s"}) ||
           starts_with_any(frame.function, {"std::", "__gnu_cxx::", "__cxxabiv1::", "__cxa_", "_Unwind_"});
}

bool is_in_c_library(const Frame& frame) {
    return frame.module == "kernel" || starts_with_any(frame.module, {"libc.so", "libc-2.", "libpthread"});
}

// Whether the frame tells the user nothing, because its function only throws or only wraps a function of the C library.
bool is_uninformative(const Frame& frame) {
    return starts_with_any(frame.function,
                           {"__cxa_throw", "__cxa_rethrow", "_Unwind_", "std::rethrow_exception", "__gthread_"});
}

// Whether the frame is internal to ddlaunch's worker library. An installed library is stripped, so its internal
// functions appear as addresses, and only the functions that programs call have names.
bool is_inside_worker_library(const Frame& frame) {
    return starts_with_any(frame.function, {"ddl::worker::", "ddlaunch::ElasticRun::"}) ||
           (frame.module.starts_with("libddlaunch_worker") && frame.function.starts_with("0x"));
}

// Whether this library frame only forwards a call to the program. Frames of the C library do that for std::call_once
// and for futures.
bool only_passes_call_on(const Frame& frame, const Frame& callee) {
    return is_in_cpp_library(frame) || is_inside_worker_library(frame) ||
           (is_in_c_library(frame) && is_in_cpp_library(callee));
}

// Whether the frame may run the program's own code. A std::function frame without debug information counts too, because
// a lambda of the program may have been inlined into it.
bool runs_program(const Frame& frame) {
    const bool may_be_lambda = frame.file.empty() && frame.function.starts_with("std::_Function_handler<");
    return may_be_lambda || (!is_in_cpp_library(frame) && !is_in_c_library(frame));
}

// Returns the offset in `path` just after the innermost folder of installed Python packages, such as site-packages.
// Returns nullopt if the path has no such folder.
std::optional<std::size_t> below_installation(std::string_view path) {
    std::optional<std::size_t> start;
    for (const std::string_view folder : {"/site-packages/", "/dist-packages/", ".egg/"}) {
        if (const std::size_t at = path.rfind(folder); at != std::string_view::npos) {
            start = std::max(start.value_or(0), at + folder.size());
        }
    }
    return start;
}

}  // namespace

std::string python_module(std::string_view path) {
    std::string name = concat({"/", path.substr(0, path.rfind(path.ends_with("/__init__.py") ? "/" : ".py"))});
    std::size_t root = name.rfind('/');
    // Recognise the packages that core::wait_in() looks for even if the path has no site-packages folder. That happens
    // in a source tree, and in the shortened paths that py-spy prints.
    for (const std::string_view known : {"/torch/distributed/", "/torch/autograd", "/torch/cuda", "/torch/nn/",
                                         "/torch/_", "/ddlaunch/_", "/horovod/torch/"}) {
        root = std::min(root, name.rfind(known));
    }
    name.erase(0, below_installation(name).value_or(root + 1));
    std::ranges::replace(name, '/', '.');
    return name;
}

void drop_outer_frames(Frames& frames, std::size_t bytes) {
    constexpr std::size_t kPunctuation = 10;
    std::size_t total = 0;
    const auto end = std::find_if(frames.begin(), frames.end(), [&total, bytes](const Frame& frame) {
        total += frame.function.size() + frame.module.size() + frame.file.size() + kPunctuation;
        return total > bytes;
    });
    if (end == frames.begin() && !frames.empty() && bytes > 0) {
        frames = {{end->function.substr(0, bytes)}};
    } else {
        frames.erase(end, frames.end());
    }
}

Frames without_directories(Frames frames) {
    if (is_native(frames)) {
        for (Frame& frame : frames) {
            frame.file.erase(0, frame.file.rfind('/') + 1);
        }
    }
    return frames;
}

Frames without_wrappers(Frames frames) {
    const auto program = std::ranges::find_if(frames, runs_program);
    if (!is_native(frames) || program == frames.end()) {
        return frames;
    }
    Frames shown;
    for (auto frame = frames.begin(); frame != program; ++frame) {
        const bool is_called_by_program = frame + 1 == program;
        if (!is_in_cpp_library(*frame) || (is_called_by_program && !is_uninformative(*frame))) {
            shown.push_back(*frame);
        }
    }
    shown.push_back(*program);
    for (auto frame = program + 1; frame != frames.end(); ++frame) {
        if (!only_passes_call_on(*frame, *(frame - 1))) {
            shown.push_back(*frame);
        }
    }
    return shown;
}

std::string stack_heading(const Stack& stack) {
    return stack.source.empty()
               ? ""
               : concat({"(", stack.source, stack.thread.empty() ? "" : ", thread ", stack.thread, ")"});
}

std::string stack_text(const Stack& stack) {
    const std::string frames = join(texts_by(frame_text, without_directories(stack.frames)), kCalledBy);
    return concat({stack_heading(stack), stack.source.empty() ? "" : ": ", frames});
}

std::vector<std::string> stack_lines(const Frames& frames) {
    return is_native(frames) ? texts_by(native_line, without_wrappers(frames))
                             : texts_by(python_line, {frames.rbegin(), frames.rend()});
}

std::string call_chain(const Frames& frames) {
    return join(is_native(frames) ? stack_lines(frames) : texts_by(frame_text, frames), kCalledBy);
}

Frame frame_at(std::string function, std::string_view place) {
    const std::size_t colon = place.rfind(':');
    const auto line = colon == std::string_view::npos ? std::nullopt : parse_integer(place.substr(colon + 1));
    Frame frame{std::move(function), "", std::string(line ? place.substr(0, colon) : place), line.value_or(0)};
    if (frame.is_python()) {
        frame.module = python_module(frame.file);
    } else if (!line) {
        frame.module.swap(frame.file);
    }
    return frame;
}

Frame parse_frame(std::string_view text) {
    const std::size_t open = text.ends_with(')') ? text.find(" (") : std::string_view::npos;
    return frame_at(std::string(text.substr(0, open)),
                    open == std::string_view::npos ? "" : text.substr(open + 2, text.size() - open - 3));
}

}  // namespace ddl::wire
