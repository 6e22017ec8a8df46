#include "net/port_owner.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <system_error>

#include "base/text.hpp"
#include "os/tcp_sockets.hpp"

namespace ddl::net {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kMaxCommandBytes = 120;

bool holds_socket(const fs::path& process, const std::string& socket_name) {
    std::error_code error;
    for (fs::directory_iterator it(process / "fd", error), end; !error && it != end; it.increment(error)) {
        std::error_code unreadable;
        if (fs::read_symlink(it->path(), unreadable) == socket_name) {
            return true;
        }
    }
    return false;
}

std::string command_of(const fs::path& process) {
    std::ifstream file(process / "cmdline", std::ios::binary);
    std::string command((std::istreambuf_iterator<char>(file)), std::istreambuf_iterator<char>());
    std::replace_if(
        command.begin(), command.end(), [](char c) { return c == '\0' || c == '\n'; }, ' ');
    command = printable(trim(command));
    if (command.size() > kMaxCommandBytes) {
        command.resize(kMaxCommandBytes);
        command += "…";
    }
    return command;
}

}  // namespace

std::string port_owner(std::uint16_t port) {
    const std::vector<os::TcpSocket> listeners = os::find_tcp_sockets({os::TcpQuery::State::kListening, port});
    if (port == 0 || listeners.empty()) {
        return "";
    }
    std::error_code error;
    for (fs::directory_iterator it("/proc", error), end; !error && it != end; it.increment(error)) {
        const std::string name = it->path().filename().string();
        if (parse_integer(name).has_value() && holds_socket(it->path(), listeners.front().name())) {
            return "pid " + name + " (" + command_of(it->path()) + ")";
        }
    }
    return "a process of user " + std::to_string(listeners.front().uid);
}

}  // namespace ddl::net
