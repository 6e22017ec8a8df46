// Any bytes as an HTTP request and as an event file: every worker lies within the timeline, and both forms are drawn.
#include <string_view>

#include "base/text.hpp"
#include "commands/timeline/timeline.hpp"
#include "core/stacks/waits.hpp"
#include "fuzz_target.hpp"
#include "wire/http_head.hpp"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    using namespace ddl;
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    wire::Frames frames;
    for (const std::string_view frame : split(text, '<')) {
        frames.push_back(wire::parse_frame(trim(frame)));
    }
    fuzz::promise(stack_lines(frames).size() <= frames.size(), "a frame takes at most one line");
    fuzz::promise(core::wait_in(frames) != core::Wait::kInBackward || core::is_python_stack(frames),
                  "backward is Python");
    const auto request = wire::parse_http_head(text);
    fuzz::promise(!request || request->target.starts_with('/'), "a path is absolute");
    std::vector<commands::EventLine> events;
    for (const std::string_view line : split(text, '\n')) {
        if (const auto event = commands::read_event_line(line)) {
            events.push_back(*event);
        }
    }
    const commands::Timeline timeline = commands::make_timeline(events);
    for (const auto& node : timeline.nodes) {
        for (const auto& worker : node.workers) {
            fuzz::promise(0 <= worker.from && worker.from <= worker.to && worker.to <= timeline.length, "in time");
            fuzz::promise(worker.lane < node.lanes && worker.round < timeline.rounds.size(), "in place");
        }
    }
    const std::string drawn = commands::timeline_svg(timeline) + commands::timeline_trace(timeline);
    fuzz::promise(printable(drawn, "\n") == drawn, "no control characters");
    return 0;
}
