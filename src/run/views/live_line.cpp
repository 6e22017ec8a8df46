#include "run/views/live_line.hpp"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <utility>

#include "base/text.hpp"
#include "os/clock.hpp"
#include "os/terminal.hpp"
#include "run/views/status_table.hpp"
#include "run/views/view_text.hpp"

namespace ddl::run {
namespace {

constexpr auto kQuietTime = std::chrono::seconds(2);
constexpr auto kRedrawTime = std::chrono::seconds(1);
// Each redraw queries every node, so larger jobs redraw less often.
constexpr auto kRedrawTimePerNode = std::chrono::milliseconds(10);

// Whether stdout is a pipe or socket. The program that reads it, such as tee, may write to the terminal at any time.
bool stdout_has_a_reader() {
    struct stat info {};
    return ::fstat(STDOUT_FILENO, &info) != 0 || S_ISFIFO(info.st_mode) || S_ISSOCK(info.st_mode);
}

// Whether some program is waiting for input from the terminal. Line editors and password prompts are recognized by the
// changed terminal mode. A plain read is recognized too: Linux lets only one process read a terminal at a time, so a
// non-blocking read of zero bytes fails while another process waits for a line.
bool is_asked_for_input(int terminal) {
    constexpr tcflag_t kUsual = ICANON | ECHO;
    termios mode{};
    char none = 0;
    return ::tcgetattr(terminal, &mode) != 0 || (mode.c_lflag & kUsual) != kUsual || ::read(terminal, &none, 0) != 0;
}

}  // namespace

// Stdin must be the terminal too. A command that a script starts with "&" shares the foreground with other commands,
// and is recognized by not having the terminal as its stdin.
bool LiveLine::is_wanted(const plan::LaunchPlan& plan) {
    return plan.views.live_line && plan.log_level <= LogLevel::kInfo && os::is_our_terminal(STDERR_FILENO) &&
           os::is_our_terminal(STDIN_FILENO);
}

LiveLine::LiveLine(net::Loop& loop, ConsoleOutputs outputs, wire::StatusSource source,
                   std::function<bool()> workers_have_stdout)
    : outputs_(outputs),
      source_(std::move(source)),
      workers_have_stdout_(std::move(workers_have_stdout)),
      timer_(loop),
      last_output_(os::now()) {
    for (ConsoleOutput* output : {&outputs_.out, &outputs_.err}) {
        if (os::is_our_terminal(output->fd())) {
            output->put_in_front([this](std::string_view bytes) { return make_way_for(bytes); });
        }
    }
    look_in(kQuietTime);
}

LiveLine::~LiveLine() {
    erase();
    outputs_.out.put_in_front(nullptr);
    outputs_.err.put_in_front(nullptr);
}

void LiveLine::workers_start() {
    erase();
    last_output_ = os::now();
    given_up_ = given_up_ || stdout_has_a_reader();
}

void LiveLine::wake() {
    if (asleep_ && !is_barred()) {
        look_in(kQuietTime);
    }
}

bool LiveLine::is_barred() const {
    return given_up_ || (workers_have_stdout_() && ::isatty(STDOUT_FILENO) == 1);
}

std::string LiveLine::make_way_for(std::string_view output) {
    last_output_ = os::now();
    for (const char c : output) {
        if (c == '\x1b') {
            in_escape_ = true;
        } else if (!in_escape_) {
            in_line_ = c != '\n';
        } else if (c != '[' && (c < '0' || c > ';')) {
            in_escape_ = false;
            // Of the escape sequences, only colours ('m') and erasing ('K') are known to leave the cursor in place.
            given_up_ = given_up_ || (c != 'm' && c != 'K');
        }
    }
    return std::exchange(eraser_, {});
}

bool LiveLine::may_draw() {
    if (is_barred() || in_line_ || in_escape_ || os::now() - last_output_ < kQuietTime ||
        outputs_.out.waiting_bytes() + outputs_.err.waiting_bytes() > 0) {
        return false;
    }
    if (!terminal_) {
        terminal_.reset(::open("/dev/tty", O_RDWR | O_NONBLOCK | O_CLOEXEC));
    }
    if (!os::is_our_terminal(terminal_.get())) {
        // The job is in the background, so the shell has written to the terminal and the line must not be erased.
        eraser_.clear();
        return false;
    }
    return !is_asked_for_input(terminal_.get());
}

void LiveLine::look_in(Duration wait) {
    asleep_ = is_barred();
    if (asleep_) {
        return;
    }
    timer_.start(wait, [this] {
        if (may_draw()) {
            source_([this](const wire::JobStatus& status) { draw(status); });
        } else {
            erase();
            look_in(kRedrawTime);
        }
    });
}

void LiveLine::draw(const wire::JobStatus& status) {
    look_in(kRedrawTime + kRedrawTimePerNode * std::ssize(status.nodes));
    constexpr std::string_view kErase = "\x1b[K";
    winsize size{};
    if (eraser_.size() > kErase.size() || !may_draw() || ::ioctl(terminal_.get(), TIOCGWINSZ, &size) != 0 ||
        size.ws_col == 0) {
        erase();
        return;
    }
    // The escape sequences save the cursor and colours, turn off line wrapping, draw the line, and restore everything.
    const std::string bytes = filled("\0337\033[?7l\033[0;36m{}\033[K\033[m\033[?7h\0338",
                                     {cut_to_columns(status_line(status), size.ws_col - 1U)});
    if (const ssize_t count = ::write(terminal_.get(), bytes.data(), bytes.size()); count > 0) {
        eraser_ = bytes.substr(static_cast<std::size_t>(count)).append(kErase);
    }
}

void LiveLine::erase() {
    if (!eraser_.empty()) {
        outputs_.err.write_control(std::exchange(eraser_, {}));
    }
}

}  // namespace ddl::run
