// Implements `ddlaunch timeline`, which reads event files line by line, and writes a JSON trace and an SVG image.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "base/plural.hpp"
#include "base/text.hpp"
#include "commands/subcommands.hpp"
#include "commands/timeline/timeline.hpp"
#include "os/fd.hpp"
#include "os/write_all.hpp"
#include "plan/config/config_tree.hpp"
#include "run/views/view_text.hpp"

namespace ddl::commands {
namespace {

// Parses `lines` and appends their events to `events`. Returns the number of damaged lines. If a job left a truncated
// line, the next job may have appended its first event to that line, so the end of a damaged line is parsed again.
std::int64_t take_event_lines(std::string_view lines, std::vector<EventLine>& events) {
    std::int64_t damaged = 0;
    for (const std::string_view line : split(lines, '\n')) {
        if (trim(line).empty()) {
            continue;
        }
        std::optional<EventLine> event = read_event_line(line);
        if (!event) {
            ++damaged;
            event = read_event_line(line.substr(std::min(line.rfind(R"({"event":)"), line.size())));
        }
        if (event) {
            events.push_back(std::move(*event));
        }
    }
    return damaged;
}

Result<std::int64_t> read_event_file(const std::string& path, std::vector<EventLine>& events) {
    const os::Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    std::string piece(std::size_t{64} << 10U, '\0');
    std::string rest;
    for (std::int64_t damaged = 0; rest.size() <= plan::kMaxConfigBytes;) {
        const ssize_t count = file ? ::read(file.get(), piece.data(), piece.size()) : -1;
        if (count < 0) {
            return fail(run::filled("cannot read {}: {}", {path, std::strerror(errno)}));
        }
        if (count == 0) {
            return damaged + take_event_lines(rest, events);
        }
        const std::size_t whole = rest.append(piece, 0, static_cast<std::size_t>(count)).rfind('\n') + 1;
        damaged += take_event_lines(std::string_view(rest).substr(0, whole), events);
        rest.erase(0, whole);
    }
    return fail(path + " has a line of more than 1 MiB; give a file that --events has written");
}

bool are_one_file(const std::string& a, const std::string& b) {
    struct stat first {};
    struct stat second {};
    return ::stat(a.c_str(), &first) == 0 && ::stat(b.c_str(), &second) == 0 && first.st_dev == second.st_dev &&
           first.st_ino == second.st_ino;
}

// Reads the event files and writes both output files. Returns the text to print for the user.
Result<std::string> write_timeline(const plan::WriteTimeline& wish) {
    const bool has_ending = wish.output.ends_with(".json") || wish.output.ends_with(".svg");
    const std::string name = wish.output.substr(0, has_ending ? wish.output.rfind('.') : std::string::npos);
    std::vector<EventLine> events;
    std::string told;
    for (const std::string& path : wish.event_files) {
        if (are_one_file(path, name + ".json") || are_one_file(path, name + ".svg")) {
            return fail(path + " would be overwritten; choose another --output");
        }
        const Result<std::int64_t> damaged = read_event_file(path, events);
        if (!damaged) {
            return fail(damaged.error().message);
        }
        if (*damaged > 0) {
            told += run::filled("{}: skipped {}\n", {printable(path), counted_text(*damaged, "unreadable line")});
        }
    }
    if (events.empty()) {
        return fail("no events in " + join(wish.event_files, ", ") + "; give a file that --events has written");
    }
    const Timeline timeline = make_timeline(std::move(events));
    for (const bool is_svg : {false, true}) {
        const std::string path = name + (is_svg ? ".svg" : ".json");
        const os::Fd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666));
        const int error =
            file ? os::write_all(file.get(), is_svg ? timeline_svg(timeline) : timeline_trace(timeline)) : errno;
        if (error != 0) {
            return fail(run::filled("cannot write {}: {}", {path, std::strerror(error)}));
        }
        told +=
            run::filled("wrote {} for {}\n", {printable(path), is_svg ? "a browser" : "Perfetto or chrome://tracing"});
    }
    return told;
}

}  // namespace

int perform(const plan::WriteTimeline& wish, const plan::HostFacts& /*host*/) {
    const Result<std::string> told = write_timeline(wish);
    return told ? print(*told) : complain({"timeline: " + told.error().message});
}

}  // namespace ddl::commands
