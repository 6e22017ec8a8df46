#include "run/output/log_pump.hpp"

#include <fcntl.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <map>

#include "base/text.hpp"
#include "os/clock.hpp"
#include "os/host.hpp"
#include "os/procfs.hpp"
#include "plan/template_text.hpp"
#include "run/output/channels.hpp"
#include "run/output/log_files.hpp"
#include "run/output/stdout_purpose.hpp"
#include "run/workers/write_times.hpp"
#include "wire/agent_message.hpp"

namespace ddl::run {
namespace {

bool chosen(const std::vector<plan::Streams>& ranks, int local_rank, bool err) {
    const auto index = static_cast<std::size_t>(local_rank);
    return index < ranks.size() && (err ? ranks[index].err : ranks[index].out);
}

std::string prefix_for(const plan::LaunchPlan& plan, const plan::RankPlace& place) {
    const std::string& chosen_text = plan.logs.prefix_template;
    const std::string local_rank = std::to_string(place.local_rank);
    const std::string rank = std::to_string(place.rank);
    const std::string host = plan.node_name.substr(0, plan.node_name.find('.'));
    const std::array<plan::Macro, 4> macros = {
        {{"role_name", plan.role}, {"local_rank", local_rank}, {"rank", rank}, {"hostname", host}}};
    return printable(plan::fill_template(chosen_text.empty() ? "[${role_name}${local_rank}]:" : chosen_text, macros),
                     "\t\x1b");
}

enum Dated : std::uint8_t { kErrorFile, kStderrFile, kDatedFiles };

int slot_of(int local_rank, Dated file) {
    return kDatedFiles * local_rank + file;
}

struct WorkerLogs {
    std::array<Channel*, 2> channels{};  // stdout, stderr; null: none of its own
    WorkerFiles own_files;               // where a stream goes straight into a file
    SeenOutput seen;
    std::optional<bool> folder_is_ready;  // for the worker that is to be opened next; nullopt: nobody has looked
};

}  // namespace

struct LogPump::Impl {
    Impl(net::Loop& loop, const plan::LaunchPlan& the_plan, FileProcess& the_process,
         std::function<void(std::string)> the_warn, ConsoleOutputs the_outputs)
        : process(the_process),
          plan(the_plan),
          warn(std::move(the_warn)),
          outputs{&the_outputs.out, &the_outputs.err},
          consoles{ConsoleLines(the_outputs.out), ConsoleLines(the_outputs.err)},
          files(the_plan.logs.directory, the_plan.node_name),
          subject("log files below " + the_plan.logs.directory),
          writes(loop),
          reader(loop, the_outputs.out.inherited_fd(), [this] { report_closed_console(); }),
          channels(loop, reader, [this](std::string text) {
              consoles[1].end_line();
              warn(std::move(text));
          }) {
        for (ConsoleOutput* output : outputs) {
            output->attach(loop, [this] { channels.resume(); });
        }
        process.when_there_is_room([this] { channels.resume(); });
    }
    ~Impl() {
        process.when_there_is_room(nullptr);
        for (ConsoleOutput* output : outputs) {
            output->detach();
        }
    }
    Impl(const Impl&) = delete;
    Impl& operator=(const Impl&) = delete;

    void report_closed_console() {
        if (!std::exchange(console_reported, true)) {
            warn("the console is closed; workers' output is no longer shown there");
        }
    }

    void report_files(const std::string& why) {
        if (!std::exchange(files_reported, true)) {
            warn(why + "; the job goes on without these files");
        }
    }

    [[nodiscard]] bool wants_files(int local_rank) const {
        const std::vector<plan::Streams>& redirects = plan.logs.redirects;  // tees are among them
        return !plan.logs.directory.empty() && !files_unusable &&
               (chosen(redirects, local_rank, false) || chosen(redirects, local_rank, true));
    }

    // The workers' folders below the log directory, without what an earlier attempt left there, and the files that they
    // write themselves.
    void prepare_files(const std::vector<plan::RankPlace>& places) {
        std::vector<WorkerFolder> folders;
        std::vector<std::string> paths;
        for (const plan::RankPlace& place : places) {
            workers[place.local_rank].folder_is_ready = false;
            if (!wants_files(place.local_rank)) {
                continue;
            }
            folders.push_back({files.rank_directory(place), error_file_of(place)});
            for (const bool err : {false, true}) {
                if (is_for_the_worker(place, err)) {
                    paths.push_back(log_of(place, err));
                }
            }
        }
        const std::optional<std::string> trouble = folders.empty() ? std::nullopt : process.prepare(folders);
        if (trouble && !trouble->empty()) {
            files_unusable = true;
            report_files(*trouble);
        } else if (trouble) {
            for (const plan::RankPlace& place : places) {
                workers[place.local_rank].folder_is_ready = wants_files(place.local_rank);
            }
            process.begin_to_open(paths);
        }
    }

    // Straight into a file, without a pipe.
    [[nodiscard]] bool is_for_the_worker(const plan::RankPlace& place, bool err) const {
        return chosen(plan.logs.redirects, place.local_rank, err) &&
               !(is_shown(place) && chosen(plan.logs.tees, place.local_rank, err)) &&
               plan.job.hang_timeout <= Duration::zero() && (err || !wants_terminal);
    }

    [[nodiscard]] bool is_shown(const plan::RankPlace& place) const {
        const auto index = static_cast<std::size_t>(place.local_rank);
        return index >= plan.logs.on_console.size() || plan.logs.on_console[index];
    }

    [[nodiscard]] std::string log_of(const plan::RankPlace& place, bool err) const {
        return files.rank_directory(place) + (err ? "/stderr.log" : "/stdout.log");
    }

    [[nodiscard]] std::string error_file_of(const plan::RankPlace& place) const {
        return files.rank_directory(place) + kErrorFileOfLogs;
    }

    std::shared_ptr<LineFilter> filter_for(const plan::RankPlace& place, bool err) {
        const auto& needles = err ? plan.logs.stderr_filters : plan.logs.stdout_filters;
        if (needles.empty() || plan.logs.directory.empty() || files_unusable) {
            return nullptr;
        }
        std::shared_ptr<LineFilter>& filter = filters[err ? 1 : 0];
        if (!filter) {
            const std::string name = err ? "/filtered_stderr.log" : "/filtered_stdout.log";
            filter = std::make_shared<LineFilter>(
                LineFilter{process.append(files.node_directory(place) + name, subject), needles});
        }
        return filter;
    }

    // Straight into the file, if its disk answers in time; else an empty Fd, and `wants_file` says whether to go on
    // with a pipe.
    os::Fd open_file(const std::string& path, bool err, bool& wants_file, WorkerLogs& logs) {
        std::optional<Result<OpenedFile>> opened = process.open_for_worker(path);
        if (!opened) {
            return {};
        }
        if (!*opened) {
            files_unusable = true;
            wants_file = false;
            report_files(opened->error().message);
            return {};
        }
        (err ? logs.own_files.stderr_file : logs.own_files.stdout_file) = path;
        (err ? logs.own_files.stderr_start : logs.own_files.stdout_start) = (*opened)->size;
        logs.seen.own_files.push_back(err ? STDERR_FILENO : STDOUT_FILENO);
        logs.seen.has_stdout |= !err;
        return std::move((*opened)->file);
    }

    // The descriptor for the worker; an empty one: inherited.
    Result<os::Fd> open_stream(const plan::RankPlace& place, bool err, WorkerLogs& logs, const os::Fd& its_stderr) {
        const bool shown = is_shown(place);
        const bool tee = chosen(plan.logs.tees, place.local_rank, err);
        bool wants_file = !plan.logs.directory.empty() && !files_unusable &&
                          (tee || chosen(plan.logs.redirects, place.local_rank, err));
        const std::string path = log_of(place, err);
        const bool listens = plan.job.hang_timeout > Duration::zero();
        if (wants_file && is_for_the_worker(place, err)) {
            if (os::Fd file = open_file(path, err, wants_file, logs)) {
                return file;
            }
        }
        const bool on_console = shown && (tee || !wants_file);
        const bool is_plain = on_console && !tee;
        const bool may_share = !err && is_plain && can_take_stdout(logs.channels[1], place);
        if (may_share && (!wants_terminal || logs.channels[1]->is_terminal)) {
            shared_stdout = shared_stdout || !listens;
            return checked(Channels::share(*logs.channels[1], its_stderr));
        }
        const bool has_no_logging_flag = !err && !tee && !listens && !wants_file && !may_share;
        if (has_no_logging_flag && !(shown && stdout_leads_to_log())) {
            shared_stdout = shared_stdout || shown;
            reader.on_inherited();
            return shown ? os::Fd() : os::Fd(::open("/dev/null", O_WRONLY | O_CLOEXEC));
        }
        StreamTargets targets;
        targets.number = 2 * place.local_rank + (err ? 1 : 0);
        targets.console = on_console ? &consoles[err ? 1 : 0] : nullptr;
        targets.prefix = tee ? prefix_for(plan, place) : "";
        targets.file = wants_file ? process.append(path, subject) : nullptr;
        targets.filter = tee && shown ? filter_for(place, err) : nullptr;
        targets.keep_tail = err;
        targets.is_verbatim = has_no_logging_flag;
        Channel& channel = channels.add({WorkerStream(std::move(targets), [this] { report_closed_console(); }),
                                         on_console ? outputs[err ? 1 : 0] : nullptr, wants_file ? path : ""});
        channel.has_stdout = has_no_logging_flag;
        logs.channels[err ? 1 : 0] = &channel;
        console_only = console_only || (on_console && !wants_file);
        if (os::Fd terminal = !err && wants_terminal ? channels.open_plain_terminal(channel) : os::Fd()) {
            return terminal;
        }
        const bool takes_turns =
            plan.workers > 1 && (has_no_logging_flag || outputs[0]->leads_to_same_place(*outputs[1]));
        return checked(is_plain ? channels.open_stand_in(channel, takes_turns) : channels.open_pipe(channel));
    }

    // With --crash-stacks=off, the worker writes straight to the launcher's stdout.
    [[nodiscard]] bool stdout_leads_to_log() {
        if (plan.supervision.crash_stacks != plan::CrashStacks::kOff && !has_log_pipe.has_value()) {
            has_log_pipe = is_log_pipe(read_stream_facts(outputs[0]->inherited_fd(), outputs[1]->inherited_fd()));
        }
        return has_log_pipe.value_or(false);
    }

    static Result<os::Fd> checked(os::Fd fd) {
        if (!fd) {
            return fail(std::string("cannot create a pipe for a worker's output: ") + std::strerror(errno) +
                        "; raise the limit on open files (ulimit -n)");
        }
        return fd;
    }

    // Not a pipe that had to do for a file or a terminal: stdout would lose more than its order is worth.
    [[nodiscard]] bool can_take_stdout(const Channel* of_stderr, const plan::RankPlace& place) const {
        const ConsoleOutput& console = *outputs[1];
        return of_stderr != nullptr && of_stderr->console != nullptr && outputs[0]->leads_to_same_place(console) &&
               !chosen(plan.logs.tees, place.local_rank, true) &&
               (of_stderr->spool || of_stderr->is_terminal || (!console.is_file() && ::isatty(console.fd()) != 1));
    }

    void remove_channels(WorkerLogs& logs) {
        for (Channel* const channel : std::exchange(logs.channels, {})) {
            if (channel != nullptr) {
                channels.remove(*channel, relaying);
            }
        }
    }

    FileProcess& process;
    const plan::LaunchPlan& plan;
    std::function<void(std::string)> warn;
    std::array<ConsoleOutput*, 2> outputs;  // stdout, stderr
    std::array<ConsoleLines, 2> consoles;
    LogFiles files;
    std::string subject;
    bool wants_terminal = false;
    Relaying relaying = Relaying::kOff;
    std::optional<bool> has_log_pipe;  // looked up when it is first needed
    bool shared_stdout = false;
    bool console_only = false;
    bool files_unusable = false;
    bool files_reported = false;
    bool console_reported = false;
    std::array<std::shared_ptr<LineFilter>, 2> filters;
    std::map<int, WorkerLogs> workers;  // by local rank
    WriteTimes writes;
    StdoutReader reader;
    Channels channels;
};

LogPump::LogPump(net::Loop& loop, const plan::LaunchPlan& plan, FileProcess& files,
                 std::function<void(std::string)> warn, ConsoleOutputs console)
    : impl_(std::make_unique<Impl>(loop, plan, files, std::move(warn), console)) {
}

LogPump::~LogPump() = default;

bool LogPump::has_files() const {
    for (int local_rank = 0; local_rank < impl_->plan.workers; ++local_rank) {
        if (impl_->wants_files(local_rank)) {
            return true;
        }
    }
    return false;
}

bool LogPump::has_shared_stdout() const {
    return impl_->shared_stdout;
}

bool LogPump::has_console_only_output() const {
    return impl_->console_only;
}

void LogPump::keep_error_files_in(std::string private_directory) {
    impl_->files.use_private_directory(std::move(private_directory));
}

void LogPump::use_terminal_for_stdout(bool is_wanted) {
    impl_->wants_terminal = is_wanted;
}

void LogPump::prepare(const std::vector<plan::RankPlace>& places) {
    impl_->prepare_files(places);
}

Result<WorkerStreams> LogPump::open(const plan::RankPlace& place) {
    drain(place.local_rank);  // of the process that had this place before
    WorkerLogs& logs = impl_->workers[place.local_rank];
    impl_->remove_channels(logs);
    logs.seen = {os::now(), {}, false};
    logs.own_files = {};
    WorkerStreams streams;
    if (!logs.folder_is_ready) {
        prepare({place});
    }
    if (!impl_->plan.logs.directory.empty() && chosen(impl_->plan.logs.redirects, place.local_rank, true)) {
        streams.stderr_log = impl_->log_of(place, true);
    }
    const bool has_directory = logs.folder_is_ready.value_or(false);
    logs.folder_is_ready.reset();
    for (const bool err : {true, false}) {
        auto fd = impl_->open_stream(place, err, logs, streams.err);
        if (!fd) {
            return unexpected(fd.error());
        }
        (err ? streams.err : streams.out) = std::move(*fd);
    }
    if (has_directory && !impl_->files_unusable) {
        streams.error_file = impl_->error_file_of(place);
    } else if (auto error_file = impl_->files.private_error_file(place)) {
        streams.error_file = *error_file;
    } else {
        impl_->report_files(error_file.error().message);
    }
    impl_->writes.watch(slot_of(place.local_rank, kErrorFile), streams.error_file);
    impl_->writes.watch(slot_of(place.local_rank, kStderrFile), logs.own_files.stderr_file);
    return streams;
}

// The worker's position in its file is known without asking the file's server.
void LogPump::forget_tail(int local_rank, int pid) {
    WorkerLogs& logs = impl_->workers[local_rank];
    for (Channel* const channel : logs.channels) {
        if (channel != nullptr) {
            channel->stream.forget_tail();
        }
    }
    for (const int fd : logs.seen.own_files) {
        const std::string info =
            os::read_whole("/proc/" + std::to_string(pid) + "/fdinfo/" + std::to_string(fd)).value_or("");
        const std::string_view line = std::string_view(info).substr(0, info.find('\n'));  // "pos:\t4711"
        std::int64_t& start = fd == STDERR_FILENO ? logs.own_files.stderr_start : logs.own_files.stdout_start;
        start = std::max(start, parse_integer(line.substr(line.find('\t') + 1)).value_or(0));
    }
}

void LogPump::drain(int local_rank) {
    if (const auto worker = impl_->workers.find(local_rank); worker != impl_->workers.end()) {
        for (Channel* const channel : worker->second.channels) {
            if (channel != nullptr) {
                impl_->channels.drain(*channel);
            }
        }
    }
}

// A file that only this machine's memory holds needs no other process to be read.
LeftInFiles LogPump::look(int local_rank, const std::string& error_file) {
    const auto worker = impl_->workers.find(local_rank);
    const WorkerLogs logs = worker == impl_->workers.end() ? WorkerLogs() : worker->second;
    WorkerFiles files = logs.own_files;
    files.error_file = error_file;
    files.log_directory = impl_->wants_files(local_rank) ? impl_->plan.logs.directory : "";
    const Channel* const channel = logs.channels[1];
    const bool in_memory =
        files.log_directory.empty() && (error_file.empty() || error_file.starts_with(os::scratch_base() + "/"));
    const std::optional<LeftInFiles> answer =
        in_memory ? std::optional(read_worker_files(files)) : impl_->process.look(files);
    LeftInFiles left = answer.value_or(LeftInFiles{});
    if (!answer) {
        left.disk = "the disk with this worker's files is not responding (" +
                    (error_file.empty() ? files.stderr_file : error_file) +
                    "): the cause of its failure may be recorded there";
    }
    const Instant now = os::now();
    left.message_age = impl_->writes.age(slot_of(local_rank, kErrorFile));
    left.stderr_age = impl_->writes.age(slot_of(local_rank, kStderrFile));
    if (channel != nullptr) {
        left.stderr_tail = channel->stream.tail().lines();
        left.stderr_age = channel->stream.tail().age(now);
        left.stderr_traceback_age = channel->stream.tail().traceback_age(now);
        left.has_stdout = channel->has_stdout && !channel->spool && !channel->is_terminal;
    }
    if (const Channel* const of_stdout = logs.channels[0] != nullptr ? logs.channels[0] : channel;
        of_stdout != nullptr && files.stdout_file.empty()) {
        left.stdout_tail = of_stdout->stream.stdout_tail().lines();
        left.stdout_age = of_stdout->stream.stdout_tail().age(now);
        left.stdout_traceback_age = of_stdout->stream.stdout_tail().traceback_age(now);
    }
    return left;
}

void LogPump::catch_up(int local_rank) {
    for (Channel* const channel : impl_->workers[local_rank].channels) {
        if (channel != nullptr) {
            impl_->channels.catch_up(*channel);
        }
    }
}

Instant LogPump::last_output() const {
    return impl_->channels.last_output();
}

std::optional<Instant> LogPump::last_traceback_at(int local_rank) const {
    const Instant now = os::now();
    std::optional<Instant> last;
    for (const Channel* const channel : impl_->workers[local_rank].channels) {
        if (channel == nullptr) {
            continue;
        }
        for (const StderrTail* const tail : {&channel->stream.tail(), &channel->stream.stdout_tail()}) {
            if (const std::optional<Duration> age = tail->traceback_age(now)) {
                last = std::max(last, std::optional<Instant>(now - *age));
            }
        }
    }
    return last;
}

SeenOutput LogPump::seen_output(int local_rank) const {
    const WorkerLogs& logs = impl_->workers[local_rank];
    SeenOutput seen = logs.seen;
    for (const Channel* const channel : logs.channels) {
        if (channel != nullptr) {
            seen.has_stdout |= channel == logs.channels[0] || channel->has_stdout;
            seen.last = std::max(seen.last, channel->read_at);
            seen.piped_bytes += channel->read_bytes;
        }
    }
    return seen;
}

std::string LogPump::latest_lines(int local_rank) const {
    std::string lines;
    for (const Channel* const channel : impl_->workers[local_rank].channels) {
        if (channel != nullptr) {
            lines += join(channel->stream.tail().last_line(), "") + join(channel->stream.stdout_tail().last_line(), "");
        }
    }
    return lines;
}

std::optional<Instant> LogPump::next_deadline() const {
    return impl_->channels.next_deadline();
}

void LogPump::tick(Instant now) {
    impl_->channels.tick(now);
}

void LogPump::when_deadline_is_earlier(std::function<void()> earlier) {
    impl_->channels.when_deadline_is_earlier(std::move(earlier));
}

StdoutReader& LogPump::stdout_reader() {
    return impl_->reader;
}

void LogPump::resize() {
    impl_->channels.resize();
}

void LogPump::end_line() {
    for (ConsoleLines& console : impl_->consoles) {
        console.end_line();
    }
}

void LogPump::relay_after_close(Relaying relaying) {
    impl_->relaying = relaying;
}

void LogPump::close_round(const std::vector<int>& staying) {
    const auto leaves = [&staying](const auto& entry) {
        return std::ranges::find(staying, entry.first) == staying.end();
    };
    for (auto& entry : impl_->workers) {
        drain(entry.first);
        if (leaves(entry)) {
            impl_->remove_channels(entry.second);
        }
    }
    std::erase_if(impl_->workers, leaves);
    impl_->filters = {};
}

void LogPump::remove_private_directory() {
    if (impl_->process.pid() > 0) {  // $TMPDIR may be on a disk that hangs, too
        impl_->process.remove_directory(impl_->files.give_away_private_directory());
    }
    impl_->files.remove_private_directory();
}

}  // namespace ddl::run
