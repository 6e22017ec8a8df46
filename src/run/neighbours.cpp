#include "run/neighbours.hpp"

#include <pwd.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <filesystem>

#include "base/loopback.hpp"
#include "base/text.hpp"
#include "net/keys.hpp"
#include "net/socket_owner.hpp"
#include "os/clock.hpp"
#include "os/host.hpp"
#include "os/procfs.hpp"

namespace ddl::run {
namespace {

// How long the refusal of a user is cached. It must expire, because a worker may switch to that user later. Without the
// cache, a flood of connections would cause a flood of /proc scans.
constexpr auto kRefusalLifetime = std::chrono::seconds(1);

constexpr uid_t kFirstPerson = 1000;  // The lowest uid of a human user (UID_MIN in login.defs(5)).
constexpr uid_t kNobody = 65534;

// Returns the real, effective, saved and file system uid of a process (see proc_pid_status(5)). The list is empty if
// the process is gone or hidden.
std::vector<uid_t> uids_of(pid_t pid) {
    constexpr std::string_view kLabel = "\nUid:\t";
    const std::string status = os::read_whole("/proc/" + std::to_string(pid) + "/status").value_or("");
    const std::size_t at = status.find(kLabel);
    const std::string_view rest = at == std::string::npos ? "" : std::string_view(status).substr(at + kLabel.size());
    std::vector<uid_t> uids;
    for (const std::string_view number : split(rest.substr(0, rest.find('\n')), '\t')) {
        if (const std::optional<std::int64_t> uid = parse_integer(number)) {
            uids.push_back(static_cast<uid_t>(*uid));
        }
    }
    return uids;
}

bool runs_as(pid_t pid, uid_t uid) {
    return std::ranges::count(uids_of(pid), uid) > 0;
}

std::vector<pid_t> processes_below(pid_t pid) {
    return os::walk_down(pid, {}, os::children_of);
}

std::string command_of(pid_t pid) {
    return os::read_process(pid).value_or(os::ProcessFacts()).command;
}

// Whether the process is a container client such as docker. Its containers are started by a daemon, so they are not
// descendants of this process and may run as any user.
bool is_container_client(pid_t pid) {
    const std::string command = command_of(pid);
    return command == "docker" || command == "nerdctl" || command == "ctr";
}

// Whether `uid` may run in a container that a daemon has started. Such containers descend from containerd's shims,
// which run as root. If no shim is visible, the daemon is out of sight or of another kind, and any uid may be in a
// container.
bool may_be_in_a_container(uid_t uid) {
    bool has_seen_shim = false;
    for (const os::ProcessFacts& process : os::all_processes()) {
        if (process.command.starts_with("containerd-shim") && runs_as(process.pid, 0)) {
            has_seen_shim = true;
            if (std::ranges::any_of(processes_below(process.pid), [uid](pid_t pid) { return runs_as(pid, uid); })) {
                return true;
            }
        }
    }
    return !has_seen_shim;
}

// Whether a connection of `uid` could come from a worker, that is, from a descendant of this process or from its
// container. If /proc is mounted with hidepid, a worker that has changed its user is hidden, and is assumed to match
// any uid.
bool may_be_a_worker(uid_t uid) {
    const auto matches = [uid](pid_t pid) {
        const std::vector<uid_t> uids = uids_of(pid);
        const bool is_hidden = uids.empty() && ::kill(pid, 0) != 0 && errno == EPERM;
        return is_hidden || std::ranges::count(uids, uid) > 0;
    };
    const std::vector<pid_t> workers = processes_below(::getpid());
    return std::ranges::any_of(workers, matches) ||
           (std::ranges::any_of(workers, is_container_client) && may_be_in_a_container(uid));
}

// Whether the sockets of a worker may lie in another network namespace, where this process cannot see them. The
// namespace of a worker that has changed its user cannot be read.
bool may_have_workers_in_other_networks() {
    std::error_code ignored;
    const std::filesystem::path own = std::filesystem::read_symlink("/proc/self/ns/net", ignored);
    return std::ranges::any_of(processes_below(::getpid()), [&own](pid_t pid) {
        std::error_code error;
        const auto network = std::filesystem::read_symlink("/proc/" + std::to_string(pid) + "/ns/net", error);
        const bool is_hidden = error && ::kill(pid, 0) != 0 && errno == EPERM;
        return is_hidden || error == std::errc::permission_denied || (!error && network != own) ||
               is_container_client(pid);
    });
}

// Whether this process runs in a Kubernetes pod. There, a service mesh may forward the job's connections through
// sockets of its own.
bool is_in_a_pod() {
    return std::getenv("KUBERNETES_SERVICE_HOST") != nullptr && os::own_network_namespace_in_container();
}

// Whether `uid` may belong to another container of this pod, such as a service mesh's sidecar. The processes of those
// containers are invisible here, unless the pod shares one PID namespace, whose first process is then `pause`.
bool may_be_a_sidecar(uid_t uid) {
    const auto has_uid = [uid](const os::ProcessFacts& process) {
        return runs_as(process.pid, uid);
    };
    return is_in_a_pod() && (command_of(1) == "pause" || std::ranges::none_of(os::all_processes(), has_uid));
}

// Binds or connects a datagram socket to the abstract name that stands for `uid` in the job with this key. Everybody
// can list such names, but only the job's own processes can work out the name for another uid. The descriptor is
// invalid if `attach` fails. Connecting a datagram socket never waits.
os::Fd member_socket(const std::string& key, uid_t uid, int (*attach)(int, const sockaddr*, socklen_t)) {
    sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
    const std::string name = "ddlaunch-member-" + net::derive_key(key, "uid " + std::to_string(uid));
    name.copy(address.sun_path + 1, sizeof address.sun_path - 1);
    os::Fd fd(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    return fd && attach(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0 ? std::move(fd)
                                                                                                    : os::Fd();
}

std::string name_by_directory_service(uid_t uid) {
    passwd entry{};
    passwd* found = nullptr;
    std::array<char, 4096> texts{};
    return ::getpwuid_r(uid, &entry, texts.data(), texts.size(), &found) == 0 && found != nullptr ? entry.pw_name : "";
}

}  // namespace

Neighbours::Neighbours(const plan::LaunchPlan& plan) : plan_(plan), users_(plan.allowed_users) {
    users_.insert(users_.begin(), plan.user);
    on_key_changed();
}

void Neighbours::on_key_changed() {
    member_socket_.reset();
    if (!plan_.store_key.empty()) {
        member_socket_ = member_socket(plan_.store_key, ::geteuid(), ::bind);
    }
}

bool Neighbours::runs_agent_of_job(uid_t uid) const {
    return !plan_.store_key.empty() && member_socket(plan_.store_key, uid, ::connect);
}

std::string Neighbours::objection(const net::SocketEnd& client, const net::SocketEnd& server) {
    const net::SocketOwner owner = net::owner_of_client(client, server, diagnostics_);
    if (owner.state == net::SocketOwner::State::kClosed) {
        return has_other_users() ? "which was closed before its user could be checked" : "";
    }
    return owner.state == net::SocketOwner::State::kOpen ? remembered_objection_to(owner.uid)
                                                         : objection_to_unseen(client.address);
}

// Judges a client that has this node's address, but no socket here. Such a client is in a container or on a machine
// whose traffic this node forwards. It is admitted only if the job's own workers could look the same.
std::string Neighbours::objection_to_unseen(const std::string& address) {
    if (!kernel_shows_connections_) {
        kernel_shows_connections_ = net::kernel_shows_connections();
    }
    const bool is_behind_nat = !is_loopback(address) && std::ranges::count(os::interface_addresses(), address) == 0;
    const bool admits_all_users = std::ranges::count(users_, kAnyUser, &User::name) > 0;
    if (!*kernel_shows_connections_ || is_behind_nat || admits_all_users || is_in_a_pod() ||
        may_have_workers_in_other_networks()) {
        return "";
    }
    return "because the node only forwards that connection, so its user is unknown; to allow this, start the job with "
           "--store-allow=any";
}

bool Neighbours::has_other_users() {
    if (other_user_seen_at_ && os::now() < *other_user_seen_at_ + kRefusalLifetime) {
        return true;
    }
    const bool are_hidden = uids_of(1).empty();
    const bool has_one = are_hidden || std::ranges::any_of(os::all_processes(), [this](const os::ProcessFacts& one) {
                             return std::ranges::any_of(uids_of(one.pid), [this](uid_t uid) {
                                 return uid >= kFirstPerson && uid != kNobody && !remembered_objection_to(uid).empty();
                             });
                         });
    other_user_seen_at_ = has_one ? std::optional(os::now()) : std::nullopt;
    return has_one;
}

std::string Neighbours::remembered_objection_to(uid_t uid) {
    if (uid == ::geteuid() || uid == 0) {
        return "";
    }
    const auto [known, is_new] = verdicts_.try_emplace(uid);
    Verdict& verdict = known->second;
    if (is_new || (!verdict.objection.empty() && verdict.at + kRefusalLifetime <= os::now())) {
        verdict = {objection_to(uid), os::now()};
    }
    return verdict.objection;
}

std::string Neighbours::objection_to(uid_t uid) const {
    User user = os::local_user(uid);
    // The directory service (such as LDAP) may hang, so ask it only if the job admits further users.
    if (user.name.empty() && users_.size() > 1) {
        user.name = name_by_directory_service(uid);
    }
    const bool is_ours = is_admitted(user, users_) || runs_agent_of_job(uid) || may_be_a_worker(uid) ||
                         may_be_a_sidecar(uid) ||
                         is_subordinate_uid(uid, os::own_user(), os::read_whole("/etc/subuid").value_or(""));
    return is_ours ? "" : "because " + refusal_of_user(user, users_);
}

}  // namespace ddl::run
