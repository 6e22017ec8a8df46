#include "stacks/stack_service.hpp"

#include <poll.h>
#include <sys/signalfd.h>
#include <sys/socket.h>

#include <csignal>

#include "os/clock.hpp"
#include "os/process.hpp"
#include "stacks/crash_record.hpp"
#include "stacks/native_process.hpp"
#include "stacks/process_files.hpp"
#include "wire/throw_site.hpp"

namespace ddl::stacks {
namespace {

StackAnswer crash_stack(const UnwindTable& module, const StackRequest& request) {
    const std::string path = "/proc/" + std::to_string(::getppid()) + "/fd/" + std::to_string(request.record);
    const os::Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    const ReadAt read = reader_of(file);
    CrashRecord record;
    if (::read(file.get(), &record, sizeof record) != sizeof record || record.pid == 0) {
        return {};
    }
    const auto memory = [&](std::uint64_t address, std::size_t size) {
        const std::uint64_t offset = address - record.stack_address;
        return offset < record.stack_bytes ? read(sizeof record + offset, size) : "";
    };
    const auto maps_at = static_cast<off_t>(sizeof record + record.stack_bytes);
    const auto maps_bytes = static_cast<std::size_t>(std::max<off_t>(::lseek(file.get(), 0, SEEK_END) - maps_at, 0));
    Unwinder unwinder(module, 0, memory, read(static_cast<std::uint64_t>(maps_at), maps_bytes), request.with_lines);
    const auto thrown = wire::find_throw_site(read(sizeof record, record.stack_bytes), record.stack_address);
    wire::Stack stack = unwinder.stack_of(thrown.empty() ? unwinder.unwind(record.registers) : thrown);
    stack.thread = record.thread == record.pid ? "" : stack.thread;
    return {{{std::move(stack)}}};
}

class StackService {
public:
    // Reads one request from `socket` and answers it. Returns false if the socket is closed.
    bool answer(int socket) {
        StackRequest request;
        if (::recv(socket, &request, sizeof request, 0) != sizeof request) {
            return false;
        }
        const Duration before = os::thread_cpu_time();
        StackAnswer answer = answer_to(request);
        answer.cpu_time = os::thread_cpu_time() - before;
        const std::string bytes = encode(answer);
        return ::send(socket, bytes.data(), bytes.size(), MSG_NOSIGNAL) > 0;
    }

    bool follow(int socket) {
        os::TraceRequest request;
        if (::recv(socket, &request, sizeof request, 0) != sizeof request) {
            return false;
        }
        if (const int error = traced_.follow(request.pid, request.tag); error != 0) {
            refusal_ = ptrace_refusal(error);
        }
        return ::send(socket, &request, sizeof request, MSG_NOSIGNAL) > 0;
    }

    bool handle_events() {
        return traced_.handle_events();
    }

private:
    StackAnswer answer_to(const StackRequest& request) {
        if (!module_) {
            return {.error = module_.error().message};
        }
        if (request.kind == StackRequest::Kind::kCrash) {
            return refusal_.empty() ? crash_stack(**module_, request) : StackAnswer{.error = refusal_};
        }
        if (!processes_.contains(request.pid)) {
            std::erase_if(processes_, [](const auto& entry) { return !os::read_process(entry.first); });
        }
        return processes_.try_emplace(request.pid, **module_, traced_, request.pid).first->second.answer(request);
    }

    Result<const UnwindTable*> module_ = load_unwind_module();
    TracedThreads traced_;
    std::map<pid_t, NativeProcess> processes_;
    std::string refusal_;  // the error message if ptrace has refused to trace a worker
};

}  // namespace

void serve_stacks(int agent, int sampler, int spawns) {
    constexpr int kSuspendedPollMilliseconds = 100;
    sigset_t child;
    ::sigemptyset(&child);
    ::sigaddset(&child, SIGCHLD);
    const os::Fd events(::signalfd(-1, &child, SFD_NONBLOCK));
    std::array<pollfd, 4> fds{
        {{agent, POLLIN, 0}, {sampler, POLLIN, 0}, {spawns, POLLIN, 0}, {events.get(), POLLIN, 0}}};
    StackService service;
    for (bool is_open = true; is_open;) {
        signalfd_siginfo event{};
        [[maybe_unused]] const ssize_t size = ::read(events.get(), &event, sizeof event);
        ::poll(fds.data(), fds.size(), service.handle_events() ? kSuspendedPollMilliseconds : -1);
        is_open = (fds[2].revents == 0 || service.follow(spawns)) && (fds[0].revents == 0 || service.answer(agent)) &&
                  (fds[1].revents == 0 || service.answer(sampler));
    }
}

}  // namespace ddl::stacks
