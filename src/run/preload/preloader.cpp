#include "run/preload/preloader.hpp"

#include <fcntl.h>
#include <linux/mempolicy.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <utility>

#include "base/text.hpp"
#include "os/clock.hpp"
#include "os/family.hpp"
#include "os/host.hpp"
#include "os/kernel.hpp"
#include "os/procfs.hpp"
#include "os/unix_socket.hpp"
#include "os/write_all.hpp"
#include "plan/host_facts.hpp"
#include "plan/placeholders.hpp"
#include "plan/program/preload.hpp"
#include "plan/program/python_call.hpp"
#include "plan/worker_environment.hpp"
#include "run/live/import_relay.hpp"
#include "run/output/log_files.hpp"

namespace ddl::run {

namespace {

// The time limit for importing a list of modules. It allows for a cold file server that all nodes use at once.
constexpr auto kImportLimit = std::chrono::seconds(300);
constexpr auto kForkLimit = std::chrono::seconds(10);  // The longest time between two answers to fork requests.
// If a round waits longer than this for the preloader's imports, the user is told.
constexpr auto kSilentWait = std::chrono::seconds(2);
constexpr std::size_t kNonceBytes = 8;
// The preloader begins to import once the workers have reported no import for this long.
constexpr auto kPause = std::chrono::seconds(1);
constexpr int kMaxStarts = 8;  // The most starts of the preloader in one round. Each start repeats all imports.
// The number of workers that record their imports. Two are enough to see what depends on the rank.
constexpr int kObservers = 2;
constexpr std::string_view kRoleVariable = "DDLAUNCH_PRELOAD_ROLE=";
constexpr std::string_view kBetween("\0", 1);

bool is_elf_file(const std::string& path) {
    constexpr std::string_view kMagic = "\177ELF";
    const os::Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    std::array<char, kMagic.size()> bytes{};
    return ::read(file.get(), bytes.data(), bytes.size()) > 0 && std::string_view(bytes.data(), bytes.size()) == kMagic;
}

// Creates a socket pair, stores one end in `ours` and returns the other. Both are empty if descriptors have run out.
os::Fd open_pair(os::Fd& ours) {
    std::array<int, 2> ends{};
    if (::socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends.data()) != 0) {
        ends = {-1, -1};
    }
    ours.reset(ends[0]);
    return os::Fd(ends[1]);
}

// Returns the next message, an empty string at EOF, or nullopt if the caller should try again later. ECONNRESET also
// gives nullopt, because the kernel reports it ahead of messages that can still be read.
std::optional<std::string> next_message(const os::Fd& socket) {
    std::array<char, 4096> bytes{};
    const ssize_t count = ::recv(socket.get(), bytes.data(), bytes.size(), 0);
    if (count < 0 && (errno == EAGAIN || errno == EINTR || errno == ECONNRESET)) {
        return std::nullopt;
    }
    return std::string(bytes.data(), static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
}

std::string numbers_text(const std::vector<int>& numbers) {
    std::string text = " ";  // Start with a blank, because an empty message would look like EOF.
    for (const int number : numbers) {
        text += std::to_string(number) + " ";
    }
    return text;
}

bool send_request(int socket, const os::SpawnRequest& request) {
    std::vector<int> memory;
    if (request.memory.kind != os::MemoryPolicy::Kind::kInherited) {
        memory = {SYS_set_mempolicy, request.memory.kind == os::MemoryPolicy::Kind::kBind ? MPOL_BIND : MPOL_PREFERRED};
        memory.insert(memory.end(), request.memory.nodes.begin(), request.memory.nodes.end());
    }
    return os::send_whole(socket, join(request.arguments, kBetween)) &&
           os::send_whole(socket, join(request.environment, kBetween)) &&
           os::send_whole(socket, numbers_text(request.cpus)) && os::send_whole(socket, numbers_text(memory)) &&
           os::send_whole(socket, request.leads_session ? "leader" : "member") &&
           os::send_whole(socket, "cgroup", request.cgroup) && os::send_whole(socket, "stdin", request.standard_in) &&
           os::send_whole(socket, "stdout", request.standard_out < 0 ? STDOUT_FILENO : request.standard_out) &&
           os::send_whole(socket, "stderr", request.standard_err < 0 ? STDERR_FILENO : request.standard_err);
}

constexpr std::size_t kPlaceholderBytes = 256;  // This is enough for any host name.

// Returns the contents of the file "settings", in the format that python/preload/__init__.py reads.
std::string settings_text(const plan::LaunchPlan& plan, const plan::PreloadEnvironment& environment) {
    // A forked worker overwrites the preloader's command line with its own, which therefore must not be longer. So take
    // the arguments of the highest local rank, and pad those that have placeholders.
    std::vector<std::string> words = plan::worker_arguments(plan, plan.workers - 1);
    for (std::string& word : words) {
        word.append(plan::has_placeholder(word) ? kPlaceholderBytes : 0, ' ');
    }
    const plan::PythonCall call = plan::read_python_call(words);
    const std::string arguments = plan::arguments_vary(plan) ? ",sys.argv" : "";
    const std::vector<std::string> fields = {plan.preload.modules,
                                             join(environment.varying, ",") + "," + os::kSpawnIdVariable + arguments,
                                             std::to_string(std::min(plan.workers, kObservers)),
                                             call.kind == plan::PythonCall::Kind::kModule ? "module" : "script",
                                             call.target,
                                             join(words, kBetween)};
    return join(fields, kBetween);
}

}  // namespace

Preloader::Preloader(Children& children, const plan::LaunchPlan& plan, Options options, Tell tell, Differs differs)
    : children_(children),
      relay_(options.relay),
      tell_(std::move(tell)),
      differs_(std::move(differs)),
      is_listed_(!plan.preload.modules.empty()),
      may_restart_(plan::may_restart(plan)),
      dumps_(plan.job.hang_timeout > Duration::zero() || plan.job.auto_hang_timeout),
      import_limit_(children.loop()),
      fork_limit_(children.loop()),
      pause_(children.loop()) {
    auto environment = plan::prepare_preload(plan, os::environment(), is_elf_file(plan.program.argv.front()));
    if (!environment) {
        say_nothing(environment.error().message, false);
        if (dumps_ && plan::may_customize_python(plan, is_elf_file(plan.program.argv.front()))) {
            recorder_folder_.emplace(children.loop(), std::move(options.directory), "", true,
                                     [](char, const std::string&) {});
        }
        return;
    }
    folder_.emplace(children.loop(), std::move(options.directory), settings_text(plan, *environment), dumps_,
                    [this](char kind, const std::string& text) { on_news(kind, text); });
    if (const Result<void> made = folder_->make(); !made) {
        folder_.reset();
        say_nothing(made.error().message, false);
        return;
    }
    request_.arguments = {plan.program.argv.front(), folder_->path() + "/sitecustomize.py", ""};
    request_.environment = std::move(environment->common);
    request_.environment.push_back(std::string(os::kSpawnIdVariable) + "=" + options.nonce + ".0");
    request_.environment.push_back(std::string(kRoleVariable) + "start");
    request_.descriptor_limit = options.descriptor_limit;
    if (!plan.placements.empty()) {
        // Give the preloader a worker's CPUs, because libraries size their thread pools by the number of CPUs at
        // import.
        request_.cpus = plan.placements.front().cpus;
    }
    if (is_listed_) {
        start();
        return;
    }
    tell_(LogLevel::kDebug, "nothing yet: restarts will get what the first round imports");
    if (relay_ != nullptr) {
        relay_->await([this](const std::string& record) { on_record(record); });
    }
}

Preloader::~Preloader() {
    if (relay_ != nullptr) {
        relay_->await(nullptr);
    }
    if (process_) {
        ::killpg(pid(), SIGKILL);
        process_->wait(std::chrono::seconds(1));
    }
}

void Preloader::start(const std::string& argument) {
    request_.arguments.back() = argument;
    ++starts_;
    is_list_refused_ = false;
    record_size_ = folder_->record_size();
    import_time_ = {};
    const os::Fd nowhere(::open("/dev/null", O_WRONLY | O_CLOEXEC));
    const os::Fd theirs = open_pair(socket_);
    if (!nowhere || !theirs) {
        give_up("no descriptor is left for the preloader");
        return;
    }
    request_.standard_in = theirs.get();
    request_.standard_out = request_.standard_err = nowhere.get();
    auto child = children_.spawn(request_);
    if (!child) {
        give_up(child.error().text());
        return;
    }
    process_ = std::move(*child);
    watch_ = children_.loop().watch_readable(socket_.get(), [this] { on_message(); });
    on_importing({});
}

void Preloader::stop() {
    if (pid() > 0) {
        ::killpg(pid(), SIGKILL);
        process_.reset();
    }
    importing_ = false;
    import_limit_.cancel();
    watch_.reset();
    socket_.reset();
}

// Reports an outcome at the right log level. If the user has listed modules, every failure is a warning. In auto mode,
// only the first final success and the first final failure are shown. All else is debug output.
void Preloader::say_outcome(const std::string& outcome, bool disappoints, bool is_final) {
    LogLevel level = is_listed_ && disappoints ? LogLevel::kWarning : LogLevel::kDebug;
    bool& has_told = disappoints ? has_told_failure_ : has_told_success_;
    if (!is_listed_ && is_final && !std::exchange(has_told, true)) {
        level = LogLevel::kInfo;
    }
    tell_(level, outcome);
}

void Preloader::say_nothing(const std::string& why, bool is_final) {
    say_outcome("nothing: " + why, true, is_final);
}

// Stops the preloader and reports why. Workers that were waiting to be forked are started fresh instead.
void Preloader::give_up(const std::string& why, bool is_final) {
    stop();
    if (forked_) {
        observe_anew();
    }
    say_nothing(why, is_final);
    release_forks();
}

void Preloader::observe_anew() {
    observing_ = !is_listed_ && folder_->write("record", "") == 0;
    record_size_ = 0;
    pause_.cancel();
}

// Lowers or restores the preloader's CPU priority, through the nice value of its session's autogroup. The process's own
// nice value could not be restored, and its forks would inherit it. The autogroup has an effect only where the kernel
// schedules by session and not by cgroup.
//
// The priority is never lowered in a job of several nodes: spares wait for this preloader's record, and other nodes'
// workers would time out waiting for a late node. Nor is it lowered once the preloader has been too late for a round,
// because on a busy machine it might never get ready.
void Preloader::yield_to_workers(bool yields) const {
    const os::Fd group(::open(("/proc/" + std::to_string(pid()) + "/autogroup").c_str(), O_WRONLY | O_CLOEXEC));
    if (group) {
        static_cast<void>(os::write_all(group.get(), yields ? "10" : "0"));
    }
}

void Preloader::read_news() {
    if (folder_) {
        folder_->read_news();
    }
}

// Handles a notification from a worker's observer.py or replay.py. `kind` is '+' when an import begins, '-' when it
// ends, and '!' when a forked worker finds that a preloaded module differs from a fresh import.
void Preloader::on_news(char kind, const std::string& text) {
    if (kind == '!') {
        stop();
        release_forks();
        if (!std::exchange(is_distrusted_, true)) {
            differs_("a forked worker cannot go on, because module " + printable(text));
        }
        return;
    }
    importing_workers_ = std::max(importing_workers_ + (kind == '+' ? 1 : -1), 0);
    pause_.start(kPause, [this] { on_pause(); });
}

// Handles a record of imports that this spare node has received. If the new record only adds modules, the preloader
// keeps what it has imported. Otherwise the preloader asks to be restarted.
void Preloader::on_record(const std::string& record) {
    starts_ = 0;
    // An empty record may mean that the folder was removed while the preloader ran, so start a new preloader.
    if (folder_->record_size() == 0) {
        stop();
    }
    if (folder_->make() && folder_->add_to_record(record)) {
        import_record();
    }
}

void Preloader::on_pause() {
    read_news();  // If the agent was stalled, this timer may fire before pending notifications have been read.
    if (importing_workers_ > 0 || forked_ || is_distrusted_ || folder_->record_size() <= record_size_) {
        return;
    }
    import_record();
}

void Preloader::import_record() {
    if (pid() < 0 && starts_ < kMaxStarts) {
        start();
    } else if (pid() > 0) {
        static_cast<void>(os::send_whole(socket_.get(), "update"));
    }
}

void Preloader::on_message() {
    const std::optional<std::string> message = next_message(socket_);
    if (!message) {
        return;
    }
    const std::size_t end = message->find('\n');
    const std::string word = message->substr(0, end);
    const std::string text = end == std::string::npos ? "" : printable(message->substr(end + 1));
    constexpr std::string_view kAgain = "again";
    if (word == "ready") {
        on_ready(text);
    } else if (word == "importing") {
        yield_to_workers(is_only_node_ && !forked_ && !has_missed_round_);
        on_importing(std::chrono::seconds(parse_integer(text).value_or(0)));
    } else if (word.starts_with(kAgain) && (is_listed_ || (!forked_ && starts_ < kMaxStarts))) {
        stop();
        if (is_listed_) {
            why_no_more_ = text;
        } else {
            tell_(LogLevel::kDebug, "nothing yet: " + text);
        }
        start(std::string(trim(std::string_view(word).substr(kAgain.size()))));
    } else {
        is_list_refused_ = word == "nothing" || (message->empty() && importing_);
        give_up(message->empty() ? "the preloader has ended" : text, word == "nothing" || message->empty());
        // Check again soon, because the record may have grown since the preloader read it.
        pause_.start(kPause, [this] { on_pause(); });
    }
}

void Preloader::on_importing(std::chrono::seconds longest_wait) {
    longest_wait_ = longest_wait;
    if (!std::exchange(importing_, true)) {
        began_ = os::now();
    }
    fork_limit_.cancel();
    if (is_listed_) {
        limit_list();
    } else if (forked_) {
        await_imports();
    }
}

// Limits how long a round waits for the preloader's imports. There is no limit while no round waits, because the
// imports may be arbitrarily slow next to busy workers.
void Preloader::await_imports() {
    if (longest_wait_ == Duration::zero()) {
        import_limit_.start({}, [this] { miss_round(); });
        return;
    }
    import_limit_.start(kSilentWait, [this] {
        tell_(LogLevel::kInfo, "only some of the program's imports so far: the workers wait up to " +
                                   std::to_string(longest_wait_.count()) +
                                   " s for the rest, or else import everything themselves");
        import_limit_.start(longest_wait_, [this] { miss_round(); });
    });
}

// Lets the round start with fresh workers, because the preloader is not ready. The preloader is stopped so that it does
// not slow them down, and a new one starts when their imports pause. But if workers are kept from the last round, it
// continues, because those workers would not record their imports again.
void Preloader::miss_round() {
    has_missed_round_ = true;
    if (keeps_workers_) {
        release_forks();
    } else {
        give_up("the preloader is not ready, so this round starts fresh", false);
    }
}

void Preloader::limit_list() {
    import_limit_.start(kImportLimit, [this] {
        is_list_refused_ = true;
        give_up("the imports took over " + std::to_string(kImportLimit.count()) + " s");
    });
}

void Preloader::on_ready(const std::string& summary) {
    if (!std::exchange(importing_, false)) {
        return;
    }
    import_time_ += os::now() - began_;
    import_limit_.cancel();
    const bool is_part = !why_no_more_.empty();
    say_outcome(is_part ? summary + "; stopped preloading because " + why_no_more_ : summary, is_part, true);
    why_no_more_.clear();
    if (const auto record = group_rank_ && !is_listed_ ? os::read_whole(folder_->path() + "/shared") : std::nullopt) {
        relay_->offer(*record, group_rank_ == 0);
    }
    ask_for_forks();
}

bool Preloader::begin_round(const wire::Assignment& round, bool keeps_workers, bool may_fork) {
    if (!folder_) {
        return false;
    }
    read_news();
    relay_->await(nullptr);
    pause_.cancel();
    group_rank_ = round.group_rank;
    is_only_node_ = round.group_world_size == 1;
    keeps_workers_ = keeps_workers;
    observing_ = false;
    importing_workers_ = starts_ = 0;
    is_distrusted_ = is_distrusted_ || (round.without_forks && !is_listed_);
    if (is_distrusted_) {
        stop();
    }
    if (is_distrusted_ || !may_fork || !folder_->make()) {
        return false;
    }
    // Workers that are kept from the last round do not record their imports again, so the existing record must serve.
    const bool must_use_old_record = keeps_workers && folder_->record_size() > record_size_;
    if (pid() < 0 && (is_listed_ ? !is_list_refused_ : must_use_old_record)) {
        start();
    }
    if (pid() > 0 && os::send_whole(socket_.get(), "round")) {
        yield_to_workers(false);
        return true;
    }
    stop();
    observe_anew();
    return false;
}

os::SpawnRequest Preloader::observed(os::SpawnRequest request, int local_rank) {
    std::optional<PreloadFolder>& folder = folder_ ? folder_ : recorder_folder_;
    const bool observes = observing_ && local_rank < kObservers;
    if (observes || (dumps_ && folder && folder->make())) {
        const plan::Lookup found = plan::lookup(request.environment, "PYTHONPATH");
        const std::string path = "PYTHONPATH=" + folder->path() + (found.found ? ":" + std::string(found.value) : "");
        std::erase_if(request.environment, [](const std::string& entry) { return entry.starts_with("PYTHONPATH="); });
        request.environment.push_back(std::string(kRoleVariable) +
                                      (observes ? std::to_string(local_rank) : "recorder"));
        request.environment.push_back(path);
    }
    return request;
}

void Preloader::fork(std::vector<Request> requests, Forked forked) {
    cancel();
    forked_ = std::move(forked);
    head_start_ = import_time_ + (importing_ ? os::now() - began_ : Duration());
    for (Request& request : requests) {
        forks_.push_back({std::move(request), {}, {}});
    }
    if (!importing_) {
        ask_for_forks();
    } else if (!is_listed_) {
        await_imports();
    }
}

// Sends a fork request for each worker that has none yet. Requests that were sent before the preloader began further
// imports are not repeated, because it still answers them.
void Preloader::ask_for_forks() {
    for (Fork& one : forks_) {
        const os::Fd theirs = one.socket ? os::Fd() : open_pair(one.socket);
        if (theirs && send_request(one.socket.get(), one.request.spawn) &&
            os::send_whole(socket_.get(), "fork", theirs.get())) {
            one.watch = children_.loop().watch_readable(one.socket.get(), [this, &one] { on_answer(one); });
        }
    }
    await_forks();
}

void Preloader::cancel() {
    if (!is_listed_) {
        import_limit_.cancel();
    }
    fork_limit_.cancel();
    forks_.clear();
    forked_ = nullptr;
}

void Preloader::on_answer(Fork& fork) {
    const std::optional<std::string> message = next_message(fork.socket);
    if (!message) {
        return;
    }
    fork.watch.reset();
    fork.pid = static_cast<pid_t>(parse_integer(*message).value_or(-1));
    if (fork.pid < 0 && !message->empty()) {
        say_nothing(printable(*message), true);
    }
    await_forks();
}

// Waits until all forks have answered, and then lets them run together, as ordinary workers do. That way, no worker can
// fail before the state machine in core knows about the others.
void Preloader::await_forks() {
    if (importing_) {
        return;
    }
    if (std::none_of(forks_.begin(), forks_.end(), [](const Fork& one) { return one.watch != nullptr; })) {
        fork_limit_.start({}, [this] { release_forks(); });
    } else {
        fork_limit_.start(kForkLimit, [this] { give_up("the preloader does not answer"); });
    }
}

void Preloader::release_forks() {
    std::vector<os::Child> children;
    for (const Fork& one : forks_) {
        os::Fd pidfd = one.pid > 0 ? os::watch_child(one.pid) : os::Fd();
        const std::string go = std::to_string(one.request.local_rank);
        // A successful send proves that the fork is alive, so its pid has not been reaped as an orphan's and reused.
        const bool runs = pidfd && os::send_whole(one.socket.get(), go);
        children.push_back(runs ? os::Child{one.pid, std::move(pidfd)} : os::Child());
    }
    const Forked forked = std::move(forked_);
    cancel();
    // A job that cannot restart needs no more forks. The workers keep the shared pages when the preloader exits.
    if (forked && !may_restart_ && pid() > 0) {
        stop();
    }
    if (forked) {
        forked(std::move(children));
    }
}

std::string try_preload(const plan::LaunchPlan& plan) {
    std::string text;
    if (!plan.program.python_source.empty()) {
        net::Loop loop;
        Children children(loop);
        const std::string nonce = os::random_hex(kNonceBytes);
        const auto tell = [&text, &loop](LogLevel /*level*/, const std::string& outcome) {
            text = outcome;
            loop.stop();
        };
        const Preloader preloader(children, plan, {nonce, private_directory_path(nonce), std::nullopt}, tell, {});
        if (text.empty()) {
            loop.run();
        }
    }
    return text;
}

}  // namespace ddl::run
