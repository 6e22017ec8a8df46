#include "stacks/python_frames.hpp"

#include <algorithm>
#include <array>
#include <cstddef>

#include "base/text.hpp"

namespace ddl::stacks {
namespace {

constexpr std::size_t kMostThreads = 10'000;
constexpr std::size_t kLongestText = 4096;
constexpr std::size_t kLongestTable = 1024 * 1024;

enum Member : std::uint8_t {
    kInterpreters,  // of _PyRuntime
    kThreads,       // of an interpreter
    kNext,          // of a thread
    kFrame,         // of a thread; of 3.11 and 3.12: of what it points to
    kPrevious,      // of a frame
    kCode,
    kInstruction,   // a pointer; until 3.10 an index
    kOwner,         // 0: all frames are Python's
    kInstructions,  // of a code object
    kLines,
    kFunction,  // since 3.11 with its class
    kFile,
    kFirstLine,
    kCopies,     // of its instructions: without the global lock a thread has its own
    kCopyIndex,  // of a frame
    kHandle,     // of a thread: its pthread_t
    kMembers
};

struct Layout {
    int minor = 0;
    std::array<std::uint64_t, kMembers> at{};
    bool has_lock = true;
};

constexpr std::array<Layout, 5> kLayouts = {{
    {8, {32, 8, 8, 24, 24, 32, 104, 0, 0, 120, 112, 104, 40, 0, 0, 176}},
    {9, {32, 8, 8, 24, 24, 32, 104, 0, 0, 120, 112, 104, 40, 0, 0, 176}},
    {10, {32, 8, 8, 24, 24, 32, 96, 0, 0, 120, 112, 104, 40, 0, 0, 176}},
    {11, {40, 16, 8, 8, 48, 32, 56, 69, 184, 136, 128, 112, 72, 0, 0, 152}},
    {12, {40, 72, 8, 0, 8, 0, 56, 70, 192, 136, 128, 112, 68, 0, 0, 136}},
}};

// Since 3.13 an interpreter says where its members are, in a table at the start of _PyRuntime: the places in there.
constexpr std::array<Layout, 3> kTables = {{
    {13, {40, 72, 168, 184, 232, 240, 248, 264, 344, 304, 296, 280, 312, 0, 0, 192}},
    {14, {40, 72, 192, 208, 256, 264, 272, 288, 384, 344, 336, 320, 352, 392, 304, 216}},
    {15, {40, 72, 192, 208, 320, 328, 336, 352, 448, 408, 400, 384, 416, 456, 368, 240}},
}};

std::uint64_t number_at(const ReadAt& memory, std::uint64_t address, std::size_t size) {
    const std::string bytes = memory(address, size);
    std::uint64_t value = 0;
    for (std::size_t i = bytes.size(); i > 0; --i) {
        value = (value << 8U) | static_cast<unsigned char>(bytes[i - 1]);
    }
    return bytes.size() == size ? value : 0;
}

std::optional<Layout> layout_of(const ReadAt& memory, std::uint64_t runtime, int minor) {
    const auto is_it = [minor](const Layout& one) {
        return one.minor == minor;
    };
    if (const auto* known = std::find_if(kLayouts.begin(), kLayouts.end(), is_it); known != kLayouts.end()) {
        return *known;
    }
    const auto* const table = std::find_if(kTables.begin(), kTables.end(), is_it);
    constexpr std::string_view kMark = "xdebugpy";
    constexpr std::uint64_t kWithoutLock = 16;
    if (table == kTables.end() || memory(runtime, kMark.size()) != kMark) {
        return std::nullopt;
    }
    Layout layout{minor, {}, number_at(memory, runtime + kWithoutLock, 8) == 0};
    if (!layout.has_lock && table->at[kCopies] == 0) {
        return std::nullopt;
    }
    std::transform(table->at.begin(), table->at.end(), layout.at.begin(),
                   [&](std::uint64_t place) { return number_at(memory, runtime + place, 8); });
    return layout;
}

class Interpreter {
public:
    Interpreter(const ReadAt& memory, const Layout& layout) : memory_(memory), layout_(layout) {
    }

    // The main thread first. The interpreter puts new ones before the others.
    [[nodiscard]] std::vector<std::uint64_t> threads(std::uint64_t runtime) const {
        std::vector<std::uint64_t> all;
        std::uint64_t thread = pointer(pointer(runtime + at(kInterpreters)) + at(kThreads));
        for (; thread != 0 && all.size() < kMostThreads; thread = pointer(thread + at(kNext))) {
            all.push_back(thread);
        }
        return thread == 0 ? std::vector(all.rbegin(), all.rend()) : std::vector<std::uint64_t>();
    }

    [[nodiscard]] wire::Frames frames(std::uint64_t thread, std::size_t most, FrameCache& cache) const {
        wire::Frames names;
        std::uint64_t frame = innermost_frame(thread);
        for (std::size_t i = 0; frame != 0 && i < 2 * most && names.size() < most; ++i) {
            constexpr unsigned kOfInterpreter = 3;  // and above
            if (at(kOwner) == 0 || number(frame + at(kOwner), 1) < kOfInterpreter) {
                const std::uint64_t code = pointer(frame + at(kCode));
                const std::uint64_t instruction = number(frame + at(kInstruction), layout_.minor >= 11 ? 8 : 4);
                wire::Frame& name = cache[{code, instruction}];
                if (name.function.empty()) {
                    name = describe(frame, code, instruction);
                }
                if (name.function.empty()) {
                    break;
                }
                names.push_back(name);
            }
            frame = pointer(frame + at(kPrevious));
        }
        return names;
    }

    [[nodiscard]] std::string source(std::uint64_t thread) const {
        return text(pointer(pointer(innermost_frame(thread) + at(kCode)) + at(kFile)));
    }

    [[nodiscard]] std::uint64_t handle(std::uint64_t thread) const {
        return number(thread + at(kHandle), 8);
    }

private:
    [[nodiscard]] std::uint64_t at(Member member) const {
        return layout_.at[member];
    }
    [[nodiscard]] std::uint64_t number(std::uint64_t address, std::size_t size) const {
        return number_at(memory_, address, size);
    }
    [[nodiscard]] std::uint64_t pointer(std::uint64_t address) const {
        constexpr std::uint64_t kTag = 7;  // 3.14 marks borrowed references
        return number(address, 8) & ~kTag;
    }

    [[nodiscard]] std::uint64_t innermost_frame(std::uint64_t thread) const {
        constexpr std::uint64_t kCFrame = 56;
        const bool indirect = layout_.minor == 11 || layout_.minor == 12;
        return pointer((indirect ? pointer(thread + kCFrame) : thread) + at(kFrame));
    }

    [[nodiscard]] wire::Frame describe(std::uint64_t frame, std::uint64_t code, std::uint64_t instruction) const {
        const std::string function = text(pointer(code + at(kFunction)));
        const std::string file = text(pointer(code + at(kFile)));
        if (function.empty() || file.empty()) {
            return {};
        }
        const std::int64_t line = line_of(frame, code, instruction);
        return {function, wire::python_module(file), file.substr(file.rfind('/') + 1), std::max<std::int64_t>(line, 0)};
    }

    // Without the global lock each object begins with a longer head.
    [[nodiscard]] std::uint64_t behind_head(std::uint64_t object) const {
        return object + (layout_.has_lock ? 0 : 16);
    }

    [[nodiscard]] std::string text(std::uint64_t whole_object) const {
        constexpr std::uint64_t kLength = 16;
        constexpr std::uint64_t kState = 32;
        const std::uint64_t object = behind_head(whole_object);
        const std::uint64_t length = number(object + kLength, 8);
        const std::uint64_t interned = layout_.has_lock ? 2 : 8;  // bits
        const std::uint64_t state = number(object + kState, 4) >> interned;
        const std::uint64_t width = state & 7U;
        const bool compact = (state & 8U) != 0;
        const bool ascii = (state & 16U) != 0;
        if (whole_object == 0 || length == 0 || length > kLongestText || !compact ||
            (width != 1 && width != 2 && width != 4)) {
            return "";
        }
        const std::uint64_t begin = (layout_.minor >= 12 ? 40 : 48) + (ascii ? 0 : layout_.minor >= 12 ? 16 : 24);
        const std::string bytes = memory_(object + begin, length * width);
        std::string result;
        for (std::size_t i = 0; i + width <= bytes.size(); i += width) {
            const bool plain =
                std::all_of(bytes.begin() + static_cast<std::ptrdiff_t>(i) + 1,
                            bytes.begin() + static_cast<std::ptrdiff_t>(i + width), [](char c) { return c == '\0'; });
            const char c = bytes[i];
            result += plain && c >= ' ' && c <= '~' ? c : '?';
        }
        return result;
    }

    [[nodiscard]] std::uint64_t instructions(std::uint64_t frame, std::uint64_t code) const {
        if (layout_.has_lock) {
            return code + at(kInstructions);
        }
        const std::uint64_t copies = pointer(code + at(kCopies));  // their number, then where they are
        return number(copies + 8 + 8 * number(frame + at(kCopyIndex), 4), 8);
    }

    [[nodiscard]] std::int64_t line_of(std::uint64_t frame, std::uint64_t code, std::uint64_t instruction) const {
        constexpr std::uint64_t kSize = 16;
        constexpr std::uint64_t kBytes = 32;
        const std::uint64_t table = pointer(code + at(kLines));
        const std::uint64_t size = number(behind_head(table) + kSize, 8);
        const auto first = static_cast<std::int32_t>(number(code + at(kFirstLine), 4));
        if (table == 0 || size > kLongestTable) {
            return first;
        }
        const std::string bytes = memory_(behind_head(table) + kBytes, size);
        if (layout_.minor >= 11) {
            const std::uint64_t reached = instruction - instructions(frame, code);
            return line_by_locations(bytes, first, reached / 2);
        }
        const auto last = static_cast<std::int32_t>(instruction);
        return layout_.minor == 10 ? line_by_ranges(bytes, first, 2 * std::int64_t{last})
                                   : line_by_steps(bytes, first, last);
    }

    // Until 3.9: (bytes of code, lines) from one line to the next.
    static std::int64_t line_by_steps(std::string_view table, std::int64_t line, std::int64_t at) {
        std::int64_t address = 0;
        for (std::size_t i = 0; i + 1 < table.size(); i += 2) {
            address += static_cast<unsigned char>(table[i]);
            if (address > at) {
                break;
            }
            line += static_cast<signed char>(table[i + 1]);
        }
        return line;
    }

    // 3.10: (bytes of code, lines from the range before); -128: code without a line.
    static std::int64_t line_by_ranges(std::string_view table, std::int64_t line, std::int64_t at) {
        constexpr int kNoLine = -128;
        std::int64_t end = 0;
        for (std::size_t i = 0; i + 1 < table.size(); i += 2) {
            const int step = static_cast<signed char>(table[i + 1]);
            line += step == kNoLine ? 0 : step;
            end += static_cast<unsigned char>(table[i]);
            if (end > at) {
                return step == kNoLine ? 0 : line;
            }
        }
        return 0;
    }

    // Since 3.11: entries that begin with a byte above 127, which holds its form and for how many instructions it is.
    static std::int64_t line_by_locations(std::string_view table, std::int64_t line, std::uint64_t at) {
        constexpr unsigned kBegins = 0x80;
        constexpr unsigned kNone = 15;
        constexpr unsigned kFirstSigned = 13;
        constexpr unsigned kSameLine = 10;  // and the next two
        std::uint64_t end = 0;
        for (std::size_t i = 0; i < table.size();) {
            const auto head = static_cast<unsigned char>(table[i++]);
            const unsigned form = (head >> 3U) & 15U;
            if (form >= kFirstSigned && form < kNone) {
                std::uint64_t value = 0;
                for (unsigned shift = 0; i < table.size() && shift < 30; shift += 6) {
                    const auto byte = static_cast<unsigned char>(table[i++]);
                    value |= std::uint64_t{byte & 63U} << shift;
                    if ((byte & 64U) == 0) {
                        break;
                    }
                }
                const auto size = static_cast<std::int64_t>(value >> 1U);
                line += (value & 1U) != 0 ? -size : size;
            } else if (form >= kSameLine && form < kFirstSigned) {
                line += form - kSameLine;
            }
            end += (head & 7U) + 1;
            if (end > at) {
                return form == kNone ? 0 : line;
            }
            while (i < table.size() && static_cast<unsigned char>(table[i]) < kBegins) {
                ++i;
            }
        }
        return 0;
    }

    const ReadAt& memory_;
    const Layout& layout_;
};

}  // namespace

std::optional<int> python_minor(std::string_view path) {
    const std::string_view name = path.substr(path.rfind('/') + 1);
    constexpr std::string_view kName = "python3.";
    const std::size_t at = name.starts_with("lib") ? 3 : 0;
    if (name.substr(at, kName.size()) != kName) {
        return std::nullopt;
    }
    const std::string_view rest = name.substr(at + kName.size());
    const std::size_t end = std::min(rest.find_first_not_of("0123456789"), rest.size());
    const auto minor = parse_integer(rest.substr(0, end));
    const std::string_view flags = rest.substr(end, rest.find(".so", end) - end);
    const bool is_release = flags.empty() || flags == "t";  // without the global lock
    constexpr int kMost = 99;
    return minor && is_release && *minor <= kMost ? std::optional(static_cast<int>(*minor)) : std::nullopt;
}

std::optional<wire::Frames> python_frames(const ReadAt& memory, std::uint64_t runtime, int minor,
                                          std::size_t max_frames, FrameCache* cache) {
    const std::optional<Layout> layout = layout_of(memory, runtime, minor);
    if (!layout || memory(runtime, 8).size() < 8) {
        return std::nullopt;
    }
    const Interpreter interpreter(memory, *layout);
    const std::vector<std::uint64_t> threads = interpreter.threads(runtime);
    FrameCache own;
    return threads.empty() ? wire::Frames{}
                           : interpreter.frames(threads.front(), max_frames, cache != nullptr ? *cache : own);
}

std::string python_source(const ReadAt& memory, std::uint64_t runtime, int minor) {
    const std::optional<Layout> layout = layout_of(memory, runtime, minor);
    if (!layout) {
        return "";
    }
    const Interpreter interpreter(memory, *layout);
    const std::vector<std::uint64_t> threads = interpreter.threads(runtime);
    return threads.empty() ? "" : interpreter.source(threads.front());
}

std::vector<PythonThread> python_threads(const ReadAt& memory, std::uint64_t runtime, int minor,
                                         std::size_t max_frames) {
    std::vector<PythonThread> stacks;
    if (const std::optional<Layout> layout = layout_of(memory, runtime, minor)) {
        const Interpreter interpreter(memory, *layout);
        FrameCache cache;
        for (const std::uint64_t thread : interpreter.threads(runtime)) {
            stacks.push_back({interpreter.frames(thread, max_frames, cache), interpreter.handle(thread)});
        }
    }
    return stacks;
}

}  // namespace ddl::stacks
