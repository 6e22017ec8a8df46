// Any bytes as what another program wrote: a worker's stderr and error file, a debugger's stacks, NCCL's status, a
// stranger's answer and a message of the file process. What a report quotes of them is bounded and plain text.
#include <sys/mman.h>
#include <unistd.h>

#include <string>
#include <string_view>

#include <nlohmann/json.hpp>

#include "base/text.hpp"
#include "base/unicode.hpp"
#include "commands/hosts/job_end.hpp"
#include "core/agent/last_words.hpp"
#include "core/hangs/collective_counts.hpp"
#include "core/hangs/ras_report.hpp"
#include "fuzz_target.hpp"
#include "os/fd.hpp"
#include "run/output/console_lines.hpp"
#include "run/output/file_message.hpp"
#include "run/output/stderr_tail.hpp"
#include "run/views/view_text.hpp"
#include "run/workers/error_file.hpp"
#include "stacks/frame_names.hpp"
#include "stacks/stack_request.hpp"
#include "wire/error_report.hpp"
#include "wire/first_bytes.hpp"
#include "wire/json_text.hpp"

namespace {

using namespace ddl;

bool is_plain(std::string_view text) {
    return text.find_first_of("\a\b\r") == std::string_view::npos;
}

std::string read_as_error_file(std::string_view bytes) {
    const os::Fd file(::memfd_create("error", 0));
    fuzz::promise(::write(file.get(), bytes.data(), bytes.size()) == std::ssize(bytes), "the input is written");
    return run::read_error_file("/proc/self/fd/" + std::to_string(file.get()));
}

void as_stderr(std::string_view text) {
    constexpr std::size_t kLimit = 5;
    const std::vector<std::string> lines = run::last_lines(text, run::kLinesLookedAt, 500);
    fuzz::promise(lines.size() <= run::kLinesLookedAt && is_plain(join(lines, "")), "a tail is short and plain");
    fuzz::promise(core::lines_of_error(lines, kLimit).size() <= kLimit, "an error's lines have a limit");
    fuzz::promise(core::without_frames(lines).size() <= lines.size(), "no line is made up");
    fuzz::promise(core::plain_lines(lines).size() == lines.size(), "plain lines keep their numbers");
    for (const core::LastWords& words : {core::last_words("", lines), core::last_words(text, {})}) {
        fuzz::promise(words.kind == core::Words::kNoError || !words.error.empty(), "an error has its line");
    }
    static_cast<void>(commands::last_words(text));
    wire::Death death;
    death.stderr_tail = lines;
    static_cast<void>(core::time_spent_waiting(death));
    static_cast<void>(core::final_error(death));
    static_cast<void>(run::lines_looked_at(text));
    run::OpenColour colour;
    colour.follow(text);
    fuzz::promise(colour.codes().find_first_not_of("\x1b[0123456789;:m") == std::string::npos, "only colours stay");
}

void as_error_file(std::string_view text) {
    const std::string message = read_as_error_file(text);
    fuzz::promise(is_plain(message) && is_utf8(message), "a message is plain UTF-8");
    const std::string report = wire::error_report("first" + std::string(text), "", 1);
    fuzz::promise(read_as_error_file(report).starts_with("first"), "the library's report is understood");
    static_cast<void>(wire::parse_cut_json(text));
    const nlohmann::json cut = wire::parse_cut_json(report.substr(0, report.find("first") + 5 + text.size() / 2));
    fuzz::promise(read_as_error_file(wire::json_text(cut)).starts_with("first"), "and also when its end is missing");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    as_stderr(text);
    as_error_file(text);
    stacks::NativeFrame frame;
    const std::string symbol(text.substr(text.starts_with("_Z") ? 1 : 0));  // the demangler is not ours
    frame.add({symbol.c_str(), "", "", 0, "", 0, false});
    fuzz::promise(frame.calls.at(0).function.size() <= 123, "a function's name has a limit");
    static_cast<void>(stacks::decode_stack_answer(text));
    static_cast<void>(core::finds_nobody_behind(text));
    static_cast<void>(core::parse_ras_address(text));
    fuzz::promise(core::lagging_processes(core::lines_of_ras_answer(text)).size() <= size, "no process is made up");
    fuzz::promise(!core::CollectiveCounts().on_answer(core::lines_of_ras_answer(text), {7}, 2),
                  "one answer shows no work");
    static_cast<void>(stacks::frames_of_py_spy(text));
    fuzz::promise(join(core::lines_of_ras_answer(text), "\n").size() <= size, "nothing is added to NCCL's status");
    fuzz::promise(is_plain(wire::describe_stranger(text) + wire::describe_no_store(text)), "a stranger is quoted");
    const std::string cell = cut_to_columns(run::plain_text(text), 20);
    fuzz::promise(is_utf8(cell) && columns_of(cell) <= 20, "a cell fits its column");
    const auto message = run::decode_file_message(text);
    fuzz::promise(!message || run::decode_file_message(run::encode(*message)) == message, "a message comes back");
    return 0;
}
