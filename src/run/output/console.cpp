#include "run/output/console.hpp"

// The distribution has no static spdlog and fmt, and a shared library costs each start a search.
#define FMT_HEADER_ONLY 1
#define SPDLOG_HEADER_ONLY 1
// Our lines have no such numbers, and fmt's code for them needs libm.
#define FMT_USE_FLOAT 0
#define FMT_USE_DOUBLE 0
#define FMT_USE_LONG_DOUBLE 0
#include <spdlog/logger.h>
#include <spdlog/pattern_formatter.h>
#include <spdlog/sinks/base_sink.h>

#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "os/terminal.hpp"
#include "os/wall_clock.hpp"

namespace ddl::run {
namespace {

constexpr std::size_t kEarlyBytes = 64 * 1024;
constexpr std::size_t kMaxEarlyWarnings = 100;

spdlog::level::level_enum spdlog_level(LogLevel level) {
    constexpr spdlog::level::level_enum kLevels[] = {spdlog::level::debug, spdlog::level::info, spdlog::level::warn,
                                                     spdlog::level::err};
    return kLevels[static_cast<int>(level)];
}

// "%*" in a pattern: what `text` gives for a line.
class Field : public spdlog::custom_flag_formatter {
public:
    using Text = std::function<std::string()>;

    explicit Field(Text text) : text_(std::move(text)) {
    }
    void format(const spdlog::details::log_msg& /*line*/, const std::tm& /*time*/, spdlog::memory_buf_t& to) override {
        const std::string text = text_();
        to.append(text.data(), text.data() + text.size());
    }
    [[nodiscard]] std::unique_ptr<custom_flag_formatter> clone() const override {
        return std::make_unique<Field>(text_);
    }

private:
    Text text_;
};

std::unique_ptr<spdlog::formatter> formatter(const std::string& pattern, Field::Text text) {
    auto made = std::make_unique<spdlog::pattern_formatter>(spdlog::pattern_time_type::local, "\n");
    made->add_flag<Field>('*', std::move(text)).set_pattern(pattern);
    return made;
}

class Sink : public spdlog::sinks::base_sink<spdlog::details::null_mutex> {
public:
    Sink(std::unique_ptr<spdlog::formatter> form, Console::Write write)
        : base_sink(std::move(form)), write_(std::move(write)) {
    }

protected:
    void sink_it_(const spdlog::details::log_msg& line) override {
        spdlog::memory_buf_t text;
        formatter_->format(line, text);
        write_({text.data(), text.size()});
    }
    void flush_() override {
    }

private:
    Console::Write write_;
};

}  // namespace

// ---- launcher.log, with spdlog ----------------------------------------------------------------------------------

class Console::Log {
public:
    explicit Log(const std::string& host)
        : logger_(printable(host),
                  std::make_shared<Sink>(formatter("%Y-%m-%dT%T.%e%z %l %n %*: %v", [this] { return round_; }),
                                         [this](std::string_view line) { to_file(line); })) {
        logger_.set_level(spdlog::level::debug);
        logger_.set_error_handler([](const std::string& /*what*/) {});  // its own one writes to stderr, and may wait
    }

    void begin_round(std::uint64_t round, Write file) {
        round_ = "round " + std::to_string(round);
        write_file_ = std::move(file);
        if (write_file_ && !early_.empty()) {
            write_file_(early_);
        }
        early_.clear();
        in_round_ = true;
    }

    void end_file() {
        write_file_ = nullptr;
    }

    void say(LogLevel level, const std::string& text) {
        logger_.log(spdlog_level(level), text);
    }

private:
    void to_file(std::string_view line) {
        if (write_file_) {
            write_file_(line);
        } else if (!in_round_ && early_.size() + line.size() <= kEarlyBytes) {
            early_ += line;
        }
    }

    std::string round_ = "no round";
    std::string early_;
    bool in_round_ = false;
    Write write_file_;
    spdlog::logger logger_;
};

// ---- stderr -----------------------------------------------------------------------------------------------------

Console::Console(std::string host, LogLevel least, ConsoleOutput& output)
    : host_(std::move(host)), least_(least), output_(output) {
}

Console::~Console() = default;

Console::Log& Console::log() const {
    if (!log_) {
        log_ = std::make_unique<Log>(host_);
    }
    return *log_;
}

void Console::begin_round(std::uint64_t round, Write file) {
    if (has_file_) {
        log().begin_round(round, std::move(file));
    }
}

void Console::end_file() {
    if (log_) {
        log_->end_file();
    }
}

void Console::say(LogLevel level, const UserMessage& message) const {
    if (shows(level)) {
        const std::string prefix = concat({"ddlaunch[", printable(host_), "]: ", os::time_of_day(os::wall_now()), " "});
        output_.say(render(prefix, level, message, os::style_of(output_.inherited_fd())));
    }
    if (has_file_) {
        log().say(level, printable(message.line()));
    }
    if (level == LogLevel::kWarning && warning_listener_) {
        warning_listener_(message.line());
    } else if (level == LogLevel::kWarning && early_warnings_.size() < kMaxEarlyWarnings) {
        early_warnings_.push_back(message.line());
    }
}

void Console::copy_warnings_to(std::function<void(const std::string&)> listener) {
    warning_listener_ = std::move(listener);
    for (const std::string& text : std::exchange(early_warnings_, {})) {
        if (warning_listener_) {
            warning_listener_(text);
        }
    }
}

void Console::print(const ReportLines& report) const {
    if (report.empty()) {
        return;
    }
    output_.say(render(report, os::style_of(output_.inherited_fd())));
    if (has_file_) {
        const std::string plain = render(report);
        for (const std::string_view line : split(trim(plain), '\n')) {
            log().say(LogLevel::kError, printable(line));
        }
    }
}

}  // namespace ddl::run
