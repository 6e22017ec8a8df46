#include "commands/hosts/orders.hpp"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>

#include "base/text.hpp"
#include "commands/hosts/first_host.hpp"
#include "commands/hosts/job_file.hpp"
#include "net/agent_sessions.hpp"
#include "os/by_argument.hpp"
#include "os/host.hpp"
#include "os/write_all.hpp"
#include "plan/config/shell_value.hpp"
#include "plan/devices/devices.hpp"
#include "plan/hosts/remote_environment.hpp"
#include "plan/hosts/remote_plan.hpp"
#include "wire/starter_job.hpp"

namespace ddl::commands {
namespace {

const std::string kFromFile = "--from-starter=";
const std::string kTellAgent = "--tell-agent=";
const std::string kAddressFor = "--address-for=";

Result<void> read_exactly(char* bytes, std::size_t size) {
    while (size > 0) {
        const ssize_t count = ::read(STDIN_FILENO, bytes, size);
        if (count == 0) {
            return fail("the ddlaunch that started this host exited before sending the job");
        }
        if (count < 0 && errno != EINTR) {
            return fail(std::string("cannot read standard input: ") + std::strerror(errno));
        }
        if (count > 0) {
            bytes += count;
            size -= static_cast<std::size_t>(count);
        }
    }
    return {};
}

// Byte by byte: what follows belongs to others.
Result<std::string> read_header() {
    std::string line;
    while (line.size() < wire::kMaxStarterHeader) {
        char byte = '\0';
        if (const Result<void> got = read_exactly(&byte, 1); !got) {
            return unexpected(got.error());
        }
        if (byte == '\n') {
            return line;
        }
        line += byte;
    }
    return line;
}

Result<wire::StarterJob> read_job_from(const std::string& path) {
    const Result<std::string> bytes = take_job_file(path);
    if (!bytes) {
        return unexpected(bytes.error());
    }
    const std::size_t end = bytes->find('\n');
    const Result<std::size_t> size = wire::starter_job_size(std::string_view(*bytes).substr(0, end));
    if (!size) {
        return unexpected(size.error());
    }
    if (end == std::string::npos || bytes->size() - end - 1 != *size) {
        return fail(path + " is truncated");
    }
    return wire::decode_starter_job(std::string_view(*bytes).substr(end + 1));
}

Result<wire::StarterJob> read_job() {
    const Result<std::string> header = read_header();
    const Result<std::size_t> size = header ? wire::starter_job_size(*header) : unexpected(header.error());
    if (!size) {
        return unexpected(size.error());
    }
    std::string fields(*size, '\0');
    if (const Result<void> got = read_exactly(fields.data(), fields.size()); !got) {
        return unexpected(got.error());
    }
    return wire::decode_starter_job(fields);
}

// The name that the agents meet at may be one of the starter's own machine. It tells them an address then.
Result<void> look_up_first_host(const std::string& name) {
    const auto found = net::resolve_now(name);
    if (!found) {
        static_cast<void>(os::write_all(STDOUT_FILENO, wire::kFirstHostUnknown));
    }
    return found ? Result<void>() : unexpected(found.error());
}

// Turns $NAME=VALUE into NAME=VALUE, with this host's variables.
Result<void> expand_here(std::string& variable) {
    utsname host{};
    ::uname(&host);
    std::vector<std::string> shell = os::environment();
    shell.push_back(std::string("HOSTNAME=") + host.nodename);
    const std::size_t equals = variable.find('=');
    const Result<plan::Variable> expanded =
        plan::expand_variable({variable.substr(1, equals - 1), variable.substr(equals + 1), ".deepspeed_env"}, shell);
    if (!expanded) {
        return unexpected(expanded.error());
    }
    variable = shell.front();
    return {};
}

// What a scheduler has allotted on this host holds: slots are places in it.
Result<void> put(const std::string& variable) {
    const std::size_t equals = variable.find('=');
    const std::string name = variable.substr(0, equals);
    const char* value = variable.c_str() + equals + 1;
    if (name == wire::kFirstHostVariable) {
        return look_up_first_host(value);
    }
    if (name != plan::kSlotsVariable) {
        ::setenv(name.c_str(), value, 1);
        return {};
    }
    constexpr const char* kVisible = "CUDA_VISIBLE_DEVICES";
    const char* visible = ::getenv(kVisible);
    const Result<std::string> devices =
        plan::devices_of_slots(value, visible == nullptr ? std::nullopt : std::optional<std::string>(visible));
    if (!devices) {
        return fail("slots of this host: " + devices.error().message);
    }
    ::setenv(kVisible, devices->c_str(), 1);
    return {};
}

// The shell that ssh starts has activated no virtual environment.
void put_python_in_path(const std::vector<std::string>& sent) {
    const char* path = ::getenv("PATH");
    if (const std::string longer = plan::path_with_python(sent, path == nullptr ? "" : path); !longer.empty()) {
        ::setenv("PATH", longer.c_str(), 1);
    }
}

Result<os::Fd> take_input() {
    os::Fd lifeline(::fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 3));
    const os::Fd nothing(::open("/dev/null", O_RDONLY | O_CLOEXEC));
    if (!lifeline || !nothing || ::dup2(nothing.get(), STDIN_FILENO) < 0) {
        return fail(std::string("cannot duplicate standard input: ") + std::strerror(errno));
    }
    return lifeline;
}

// "FILE:T" for the agent on this host that was told its job by FILE.
[[noreturn]] void tell_agent(const std::string& order) {
    const std::string file = order.substr(0, order.rfind(':'));
    const int signal = order.back() == wire::kInterruptByte ? SIGINT : SIGTERM;
    std::exit(os::signal_by_argument(kFromFile + file, signal) ? EXIT_SUCCESS : EXIT_FAILURE);
}

[[noreturn]] void say_address(std::string_view others) {
    std::vector<std::string> names;
    for (const std::string_view name : split(others, ',')) {
        names.emplace_back(name);
    }
    const std::string answer = encode_address(address_for(names));
    std::exit(os::write_all(STDOUT_FILENO, answer) == 0 ? EXIT_SUCCESS : EXIT_FAILURE);
}

}  // namespace

Result<Orders> take_orders(std::vector<std::string> words) {
    if (words.empty()) {
        words.emplace_back("ddlaunch");
    }
    const std::string order = words.size() == 2 ? words[1] : "";
    if (order.starts_with(kTellAgent)) {
        tell_agent(order.substr(kTellAgent.size()));
    }
    if (order.starts_with(kAddressFor)) {
        say_address(std::string_view(order).substr(kAddressFor.size()));
    }
    const bool by_file = order.starts_with(kFromFile);
    if (!by_file && order != "--from-starter") {
        return Orders{std::move(words), {}};
    }
    Result<wire::StarterJob> job = by_file ? read_job_from(order.substr(kFromFile.size())) : read_job();
    if (!job) {
        return unexpected(job.error());
    }
    if (::chdir(job->directory.c_str()) != 0) {
        return fail("cannot enter " + job->directory + ": " + std::strerror(errno) +
                    "; the working directory must exist on every host");
    }
    for (std::string& variable : job->environment) {
        const Result<void> expanded = variable.starts_with(wire::kExpandMark) ? expand_here(variable) : Result<void>();
        if (const Result<void> done = expanded ? put(variable) : expanded; !done) {
            return unexpected(done.error());
        }
    }
    put_python_in_path(job->environment);
    ::setenv("PWD", job->directory.c_str(), 1);
    Result<os::Fd> lifeline = take_input();
    if (!lifeline) {
        return unexpected(lifeline.error());
    }
    words.pop_back();
    words.insert(words.end(), job->arguments.begin(), job->arguments.end());
    return Orders{std::move(words), std::move(*lifeline)};
}

}  // namespace ddl::commands
