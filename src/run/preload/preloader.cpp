#include "run/preload/preloader.hpp"

#include <fcntl.h>
#include <linux/mempolicy.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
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
#include "os/unix_socket.hpp"
#include "plan/program/preload.hpp"
#include "plan/program/python_call.hpp"
#include "plan/worker_environment.hpp"

namespace ddl::run {

extern const std::string_view kPreloaderSource;

namespace {

constexpr auto kImportLimit = std::chrono::seconds(300);  // a cold file server that all nodes ask at once
constexpr auto kForkLimit = std::chrono::seconds(10);     // from one answer to the next
constexpr int kExitMilliseconds = 1000;
constexpr std::size_t kBeginningBytes = 64 * 1024;

std::string read_beginning(const std::string& path) {
    struct stat info {};
    if (::stat(path.c_str(), &info) != 0 || !S_ISREG(info.st_mode)) {
        return "";
    }
    const os::Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    std::string text(kBeginningBytes, '\0');
    text.resize(static_cast<std::size_t>(std::max<ssize_t>(::read(file.get(), text.data(), text.size()), 0)));
    return text;
}

// Returns the other end. Both are empty if descriptors have run out.
os::Fd open_pair(os::Fd& ours) {
    std::array<int, 2> ends{};
    if (::socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends.data()) != 0) {
        ends = {-1, -1};
    }
    ours.reset(ends[0]);
    return os::Fd(ends[1]);
}

// Empty: the other end is closed. A reset is reported ahead of the messages that are still to be read.
std::optional<std::string> next_message(const os::Fd& socket) {
    std::array<char, 4096> bytes{};
    const ssize_t count = ::recv(socket.get(), bytes.data(), bytes.size(), 0);
    if (count < 0 && (errno == EAGAIN || errno == EINTR || errno == ECONNRESET)) {
        return std::nullopt;
    }
    return std::string(bytes.data(), static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
}

std::string numbers_text(const std::vector<int>& numbers) {
    std::string text = " ";  // an empty message would look like the end
    for (const int number : numbers) {
        text += std::to_string(number) + " ";
    }
    return text;
}

bool send_request(int socket, const os::SpawnRequest& request) {
    constexpr std::string_view kBetween("\0", 1);
    std::vector<int> memory;
    if (request.memory.kind != os::MemoryPolicy::Kind::kInherited) {
        memory = {SYS_set_mempolicy, request.memory.kind == os::MemoryPolicy::Kind::kBind ? MPOL_BIND : MPOL_PREFERRED};
        memory.insert(memory.end(), request.memory.nodes.begin(), request.memory.nodes.end());
    }
    return os::send_whole(socket, join(request.arguments, kBetween)) &&
           os::send_whole(socket, join(request.environment, kBetween)) &&
           os::send_whole(socket, numbers_text(request.cpus)) && os::send_whole(socket, numbers_text(memory)) &&
           os::send_whole(socket, "cgroup", request.cgroup) && os::send_whole(socket, "stdin", request.standard_in) &&
           os::send_whole(socket, "stdout", request.standard_out < 0 ? STDOUT_FILENO : request.standard_out) &&
           os::send_whole(socket, "stderr", request.standard_err < 0 ? STDERR_FILENO : request.standard_err);
}

// As python/start.py reads them.
std::vector<std::string> preloader_arguments(const plan::LaunchPlan& plan, const std::vector<std::string>& varying) {
    std::vector<std::string> words = plan::worker_arguments(plan, plan.workers - 1);  // no other's are longer
    const plan::PythonCall call = plan::read_python_call(words);
    words.insert(words.begin(), {words.front(), "-c", std::string(kPreloaderSource), std::string(plan::kHeavyPackages),
                                 plan.preload.modules, join(varying, ",") + "," + os::kSpawnIdVariable,
                                 call.kind == plan::PythonCall::Kind::kModule ? "module" : "script", call.target});
    words.emplace_back();  // for start()
    return words;
}

}  // namespace

std::string PreloadNews::text() const {
    return modules.empty() ? "nothing: " + why : why.empty() ? modules : modules + "; no more: " + why;
}

Preloader::Preloader(net::Loop& loop, const plan::LaunchPlan& plan, const std::string& nonce,
                     std::optional<std::size_t> descriptor_limit, Tell tell)
    : loop_(loop), tell_(std::move(tell)), import_limit_(loop), fork_limit_(loop) {
    auto environment = plan::prepare_preload(plan, os::environment(), read_beginning);
    if (!environment) {
        tell_({"", environment.error().message});
        return;
    }
    request_.arguments = preloader_arguments(plan, environment->varying);
    request_.environment = std::move(environment->common);
    request_.environment.push_back(std::string(os::kSpawnIdVariable) + "=" + nonce + ".0");
    request_.descriptor_limit = descriptor_limit;
    if (!plan.placements.empty()) {
        request_.cpus = plan.placements.front().cpus;  // thread pools are sized by their number
    }
    start();
}

Preloader::~Preloader() {
    if (const pid_t last = pid(); last > 0) {
        stop();
        pollfd ended{process_.pidfd.get(), POLLIN, 0};
        ::poll(&ended, 1, kExitMilliseconds);
        static_cast<void>(os::reap(last));
    }
}

void Preloader::start(const std::string& most) {
    request_.arguments.back() = most;
    imported_ = false;
    began_ = os::now();
    const os::Fd nowhere(::open("/dev/null", O_WRONLY | O_CLOEXEC));
    const os::Fd theirs = open_pair(socket_);
    if (!nowhere || !theirs) {
        give_up("no descriptor is left for the preloader");
        return;
    }
    request_.standard_in = theirs.get();
    request_.standard_out = request_.standard_err = nowhere.get();
    auto child = os::spawn(request_);
    if (!child) {
        give_up(child.error().text());
        return;
    }
    process_ = std::move(*child);
    watch_ = loop_.watch_readable(socket_.get(), [this] { on_message(); });
    import_limit_.start(kImportLimit,
                        [this] { give_up("the imports took over " + std::to_string(kImportLimit.count()) + " s"); });
}

// It is reaped like any orphan.
void Preloader::stop() {
    if (pid() > 0) {
        ::kill(-std::exchange(process_.pid, -1), SIGKILL);
    }
    import_limit_.cancel();
    watch_.reset();
    socket_.reset();
}

void Preloader::give_up(const std::string& why) {
    stop();
    tell_({"", why});
    release_forks();
}

void Preloader::on_message() {
    const std::optional<std::string> message = next_message(socket_);
    if (!message) {
        return;
    }
    const std::size_t end = message->find('\n');
    if (message->empty()) {
        give_up("the preloader has ended");
    } else if (end == 0) {
        give_up(printable(message->substr(1)));
    } else if (end != std::string::npos) {
        why_no_more_ = printable(message->substr(end + 1));
        stop();
        start(message->substr(0, end));
    } else {
        imported_ = true;
        import_time_ = os::now() - began_;
        import_limit_.cancel();
        tell_({printable(*message), std::exchange(why_no_more_, {})});
        ask_for_forks();
    }
}

bool Preloader::begin_round() {
    if (pid() < 0 && imported_) {
        start();
    }
    return pid() > 0 && (!imported_ || os::send_whole(socket_.get(), "round"));
}

void Preloader::fork(std::vector<os::SpawnRequest> requests, Forked forked) {
    cancel();
    forked_ = std::move(forked);
    head_start_ = imported_ ? import_time_ : os::now() - began_;
    for (os::SpawnRequest& request : requests) {
        forks_.push_back({std::move(request), {}, {}});
    }
    if (imported_) {
        ask_for_forks();
    }
}

void Preloader::ask_for_forks() {
    for (Fork& one : forks_) {
        const os::Fd theirs = open_pair(one.socket);
        if (theirs && send_request(one.socket.get(), one.request) &&
            os::send_whole(socket_.get(), "fork", theirs.get())) {
            one.watch = loop_.watch_readable(one.socket.get(), [this, &one] { on_answer(one); });
        }
    }
    await_forks();
}

void Preloader::cancel() {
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
        tell_({"", printable(*message)});
    }
    await_forks();
}

// All begin together, as ordinary workers do: none can fail before core knows of the others.
void Preloader::await_forks() {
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
        const bool runs = pidfd && os::send_whole(one.socket.get(), "run");  // so it was not reaped as an orphan
        children.push_back(runs ? os::Child{one.pid, std::move(pidfd)} : os::Child());
    }
    const Forked forked = std::move(forked_);
    cancel();
    if (forked) {
        forked(std::move(children));
    }
}

std::string try_preload(const plan::LaunchPlan& plan) {
    std::string text;
    if (!plan.program.python_source.empty()) {
        net::Loop loop;
        const Preloader preloader(loop, plan, "dry-run", std::nullopt, [&text, &loop](const PreloadNews& news) {
            text = news.text();
            loop.stop();
        });
        if (text.empty()) {
            loop.run();
        }
    }
    return text;
}

}  // namespace ddl::run
