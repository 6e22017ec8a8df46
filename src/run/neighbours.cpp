#include "run/neighbours.hpp"

#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <utility>

#include "base/text.hpp"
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

// Whether the process is a container client such as docker. Its containers are started by a daemon, so they are not
// descendants of this process and may run as any user.
bool is_container_client(pid_t pid) {
    const std::string command = os::read_process(pid).value_or(os::ProcessFacts()).command;
    return command == "docker" || command == "nerdctl" || command == "ctr";
}

// Whether a connection of `uid` could come from a worker, that is, from a descendant of this process. If /proc is
// mounted with hidepid, a worker that has changed its user is hidden, and is assumed to match any uid.
bool may_be_a_worker(uid_t uid) {
    return std::ranges::any_of(os::walk_down(::getpid(), {}, os::children_of), [uid](pid_t pid) {
        const std::vector<uid_t> uids = uids_of(pid);
        const bool is_hidden = uids.empty() && ::kill(pid, 0) != 0 && errno == EPERM;
        return is_hidden || std::ranges::find(uids, uid) != uids.end() || is_container_client(pid);
    });
}

// Whether this process runs in a Kubernetes pod. There, a service mesh's sidecar may forward the job's connections
// under a uid of its own.
bool is_in_a_pod() {
    return std::getenv("KUBERNETES_SERVICE_HOST") != nullptr && os::own_network_namespace_in_container();
}

std::string name_by_directory_service(uid_t uid) {
    passwd entry{};
    passwd* found = nullptr;
    std::array<char, 4096> texts{};
    return ::getpwuid_r(uid, &entry, texts.data(), texts.size(), &found) == 0 && found != nullptr ? entry.pw_name : "";
}

}  // namespace

Neighbours::Neighbours(std::function<Users()> job_users) : job_users_(std::move(job_users)) {
}

std::string Neighbours::objection(const net::SocketEnd& client, const net::SocketEnd& server) {
    const net::SocketOwner owner = net::owner_of_client(client, server, diagnostics_);
    if (owner.state == net::SocketOwner::State::kClosed) {
        return has_other_users() ? "which was closed before its user could be checked" : "";
    }
    return owner.state == net::SocketOwner::State::kOpen ? remembered_objection_to(owner.uid) : "";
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
    const Users users = job_users_();
    User user = os::local_user(uid);
    // The directory service (such as LDAP) may hang, so ask it only if the job admits further users.
    if (user.name.empty() && users.size() > 1) {
        user.name = name_by_directory_service(uid);
    }
    const bool is_ours = is_admitted(user, users) || is_in_a_pod() || may_be_a_worker(uid) ||
                         is_subordinate_uid(uid, os::own_user(), os::read_whole("/etc/subuid").value_or(""));
    return is_ours ? "" : "because " + refusal_of_user(user, users);
}

}  // namespace ddl::run
