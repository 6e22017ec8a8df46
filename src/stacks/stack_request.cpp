#include "stacks/stack_request.hpp"

#include "base/text.hpp"
#include "core/stacks/waits.hpp"

namespace ddl::stacks {
namespace {

// Returns one tab-separated line. The cells are made printable, because names from the user's files may hold any byte.
std::string row(std::initializer_list<std::string> cells) {
    std::string text;
    for (const std::string& cell : cells) {
        text += printable(cell) + "\t";
    }
    return text + "\n";
}

}  // namespace

wire::Frames native_wait_in(const StackAnswer& answer) {
    for (const ThreadStack& thread : answer.threads) {
        if (wire::Frames wait = core::wait_below_python(thread.stack); !wait.empty()) {
            return wait;
        }
    }
    return {};
}

std::string encode(const StackAnswer& answer) {
    std::string bytes = row({answer.error, std::to_string(answer.cpu_time.count())});
    for (const auto& [stack, state, wakeups] : answer.threads) {
        std::string rows = row({stack.thread, {state}, std::to_string(wakeups)});
        for (const wire::Frame& frame : stack.frames) {
            rows += row({frame.function, frame.module, frame.file, std::to_string(frame.line)});
        }
        bytes += bytes.size() + rows.size() <= kMaxAnswerBytes ? rows : "";
    }
    return bytes;
}

// The number of cells tells a row's kind: 2 for the header, 3 for a thread, and 4 for a frame.
StackAnswer decode_stack_answer(std::string_view bytes) {
    StackAnswer answer;
    for (const std::string_view line : split(bytes, '\n')) {
        const std::vector<std::string_view> views = split(line, '\t');
        const std::vector<std::string> cells(views.begin(), views.end() - (views.empty() ? 0 : 1));
        const std::int64_t number = cells.empty() ? 0 : parse_integer(cells.back()).value_or(0);
        if (cells.size() == 2) {
            answer.error = cells[0];
            answer.cpu_time = Duration(number);
        } else if (cells.size() == 3) {
            answer.threads.push_back({{.thread = cells[0]}, cells[1][0], static_cast<std::uint64_t>(number)});
        } else if (cells.size() == 4 && !answer.threads.empty()) {
            answer.threads.back().stack.frames.push_back({cells[0], cells[1], cells[2], number});
        }
    }
    return answer;
}

}  // namespace ddl::stacks
