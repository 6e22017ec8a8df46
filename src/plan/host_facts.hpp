// What make_plan() needs to know about this machine, as values and one injected look at files.
//
// Gathered by main from os; made up by tests. Nothing in plan/ asks the system itself.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/machine.hpp"
#include "base/result.hpp"
#include "base/user.hpp"

namespace ddl::plan {

struct FileFacts {
    bool exists = false;
    bool is_directory = false;
    bool executable = false;  // by this user
    std::string first_bytes;  // up to 256, as the kernel looks at; enough for ELF and a #! line
    bool read_only = false;   // of a directory: this user can make no file in it
};

struct SecretFile {
    std::string text;          // at most 64 KiB of it
    bool others_read = false;  // its group, or everybody, by its mode
    bool has_mark = false;     // The file begins with a byte order mark, so `text` differs from its bytes.
};

struct HostFacts {
    std::string host_name;
    unsigned user_id = 0;
    std::function<User()> user;  // unset: not known
    int cpus = 1;                // size of the affinity mask
    bool stdin_is_terminal = false;
    bool stdin_is_redirected = false;      // from a pipe, a socket or a file
    std::vector<std::string> environment;  // NAME=VALUE
    std::string invoked_as;                // argv[0]
    std::string fresh_id;                  // random text: the id of a job that was given none
    std::int64_t now = 0;                  // seconds since 1970
    bool is_another = false;               // which will judge for itself whether its programs can be executed
    bool by_starter = false;               // another ddlaunch has started this one, for --hostfile
    std::function<FileFacts(const std::string& path)> probe;  // follows links
    // Whether the kernel would not execute that file. Exact and slow: asked only of a file that looks wrong.
    std::function<bool(const std::string& path)> refuses_to_execute;
    // Whether that program, or a library that it links, contains ddlaunch's library. It may read the whole file.
    std::function<bool(const std::string& path)> links_worker_library;
    // Returns the home directory in the user database, or an empty string. It is asked only if HOME is not set.
    std::function<std::string()> home_of_account;
    std::function<Result<SecretFile>(const std::string& path)> read_secret;  // of a token file
    // Prints `line` if the result still lives after a few seconds, as when a file server hangs. It may be unset.
    std::function<std::shared_ptr<void>(const std::string& line)> say_if_slow;
    // A platform's list of nodes, and what a command of the platform prints ("" if it fails). Unset: not known.
    std::function<Result<std::string>(const std::string& path)> read_file;
    std::function<std::string(const std::vector<std::string>& command)> answer_of;
    // Whether a numeric address belongs to an interface of this machine. Asked only where several nodes meet at one.
    std::function<bool(const std::string& address)> owns_address;
    // Whether a process is in this one's group; true where nobody can say, as if unset. Asked only in a terminal of
    // Slurm's.
    std::function<bool(int pid)> shares_group;
    std::function<GpuInventory()> gpus_at_a_glance;  // their number alone, at once; unset: not known
    // These take their time, and are asked only where the plan depends on them.
    std::function<GpuInventory()> gpus;
    std::function<int()> cores;         // that the affinity mask's cpus belong to
    std::function<double()> cpu_quota;  // of cgroups, in cpus; 0: none
    // Cores that may be used, and the nodes of PCI devices ("": not known).
    std::function<Result<Topology>(const std::vector<std::string>& pci_addresses)> topology;
    // What a program answers to --version, "Python 3.11.2"; "" if it does not within a few seconds. For --dry-run only:
    // it runs the program.
    std::function<std::string(const std::string& path)> version_of;
};

// The value of a variable in NAME=VALUE texts.
struct Lookup {
    bool found = false;
    std::string_view value;
};
[[nodiscard]] Lookup lookup(const std::vector<std::string>& environment, std::string_view name);

}  // namespace ddl::plan
