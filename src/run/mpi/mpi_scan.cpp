#include "run/mpi/mpi_scan.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <ctime>
#include <map>
#include <optional>
#include <utility>

#include "base/text.hpp"
#include "core/mpi/mpi_signs.hpp"
#include "os/clock.hpp"
#include "os/procfs.hpp"
#include "os/unix_socket.hpp"
#include "stacks/process_files.hpp"
#include "wire/words.hpp"

namespace ddl::run {
namespace {

// The MPI libraries of one process.
class LoadedMpi {
public:
    explicit LoadedMpi(pid_t pid) : folder_("/proc/" + std::to_string(pid)) {
        for (const stacks::Mapping& mapping : stacks::mappings_of(pid)) {
            const core::MpiLibrary library = core::mpi_library_at(mapping.path);
            has_bootstrap_ = has_bootstrap_ || library == core::MpiLibrary::kBootstrap;
            if (library == core::MpiLibrary::kMpi) {
                const os::Fd file = stacks::open_mapped_file(pid, mapping.path);
                data_.push_back(stacks::zeroed_data_of(stacks::reader_of(file), mapping));
            }
        }
    }

    [[nodiscard]] bool has_library() const {
        return !data_.empty();
    }
    [[nodiscard]] bool is_started() const {
        return has_bootstrap_ || std::ranges::any_of(data_, [this](const auto& data) { return is_filled(data); });
    }

private:
    // Whether the MPI library's zero-initialized data has been written to, which shows that MPI_Init has run. The first
    // page is skipped, because the dynamic loader writes to it. If the kernel has no pagemap files, the answer is true,
    // since a needless warning does less harm than a missing warning.
    [[nodiscard]] bool is_filled(const stacks::AddressRange& data) const {
        constexpr std::uint64_t kMaxPages = 1U << 18U;
        const os::Fd pagemap(::open((folder_ + "/pagemap").c_str(), O_RDONLY | O_CLOEXEC));
        if (!pagemap) {
            return ::access("/proc/self/pagemap", F_OK) != 0;
        }
        const auto page_bytes = static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
        const std::uint64_t first = (data.begin + page_bytes - 1) / page_bytes;
        const std::uint64_t pages = std::min((data.end + page_bytes - 1) / page_bytes - first, kMaxPages);
        return core::shows_mpi_init(stacks::reader_of(pagemap)(first * wire::kWordBytes, pages * wire::kWordBytes),
                                    page_bytes);
    }

    std::string folder_;
    bool has_bootstrap_ = false;
    std::vector<stacks::AddressRange> data_;
};

// With large pages or mlockall, the data of an MPI library is in memory even if the process has never touched it.
bool shows_touched_pages(pid_t pid) {
    constexpr std::int64_t kSmallPageBytes = 4096;
    const std::string status = os::read_whole("/proc/" + std::to_string(pid) + "/status").value_or("");
    const auto has_locked_memory = [](std::string_view line) {
        return line.starts_with("VmLck:") && !line.ends_with(" 0 kB");
    };
    return ::sysconf(_SC_PAGESIZE) == kSmallPageBytes && ::access("/proc/self/pagemap", F_OK) == 0 &&
           std::ranges::none_of(split(status, '\n'), has_locked_memory);
}

class MpiScan {
public:
    MpiScan(const os::Fd& agent, std::vector<pid_t> workers, const std::vector<std::string>& ignored)
        : agent_(agent), ignored_(ignored), workers_(std::move(workers)) {
    }

    void run() {
        if (workers_.empty() && !receive_worker()) {
            return;
        }
        restart_pace();
        do {
            if (const std::optional<os::ProcessFacts> found = scan()) {
                const char certainty = shows_touched_pages(found->pid) ? kCertainMpiStart : '?';
                const std::string name = certainty + found->command + " (pid " + std::to_string(found->pid) + ")";
                // A failed send means that the job is over, so the result is ignored.
                static_cast<void>(os::send_whole(agent_.get(), name));
                return;
            }
        } while (pause());
    }

private:
    struct Process {
        std::optional<std::uint64_t> library_kib;
        LoadedMpi mpi;
    };

    static Duration cpu_time() {
        return std::chrono::duration<std::clock_t, std::ratio<1, CLOCKS_PER_SEC>>(std::clock());
    }

    void restart_pace() {
        since_ = os::now();
        cpu_time_before_ = cpu_time();
    }

    // Blocks until the agent sends another worker's pid. Returns false if the agent has closed the socket.
    bool receive_worker() {
        return ::recv(agent_.get(), &workers_.emplace_back(), sizeof(pid_t), 0) > 0;
    }

    bool pause() {
        const Instant end =
            os::now() + core::pause_between_mpi_scans(os::now() - since_, cpu_time() - cpu_time_before_);
        for (Instant now = os::now(); now < end; now = os::now()) {
            pollfd packet{agent_.get(), POLLIN, 0};
            const auto left = std::chrono::ceil<std::chrono::milliseconds>(end - now);
            if (::poll(&packet, 1, static_cast<int>(left.count())) > 0 && !receive_worker()) {
                return false;
            }
        }
        return true;
    }

    std::vector<os::ProcessFacts> living_processes() {
        std::vector<os::ProcessFacts> all;
        for (const pid_t worker : std::exchange(workers_, {})) {
            if (const std::optional<os::ProcessFacts> facts = os::read_process(worker)) {
                workers_.push_back(worker);
                all.push_back(*facts);
                std::ranges::move(os::descendants_of(worker, {}), std::back_inserter(all));
            }
        }
        return all;
    }

    // Returns a process that has started MPI without a launcher, if there is any. A process's memory map is long, so it
    // is read again only when the total size of the loaded libraries has changed.
    std::optional<os::ProcessFacts> scan() {
        const std::map<pid_t, Process> before = std::exchange(processes_, {});
        for (const os::ProcessFacts& facts : living_processes()) {
            const std::optional<std::uint64_t> size = os::read_library_kib(facts.pid);
            const auto known = before.find(facts.pid);
            const bool is_unchanged = size && known != before.end() && known->second.library_kib == size;
            Process process = is_unchanged ? known->second : Process{size, LoadedMpi(facts.pid)};
            if (process.mpi.is_started() && lacks_launcher(facts.pid)) {
                return facts;
            }
            if (process.mpi.has_library() && !std::exchange(has_seen_library_, true)) {
                // Scan frequently again, because MPI_Init usually follows soon after the library is loaded.
                restart_pace();
            }
            processes_.emplace(facts.pid, std::move(process));
        }
        return std::nullopt;
    }

    // Whether the process's environment shows no MPI launcher. A process that exits during the read shows an incomplete
    // environment, so the result counts only if the process still has its command line afterwards.
    [[nodiscard]] bool lacks_launcher(pid_t pid) const {
        const std::optional<std::string> environment = os::read_environment(pid);
        return environment && !core::has_mpi_launcher(*environment, ignored_) &&
               !os::read_whole("/proc/" + std::to_string(pid) + "/cmdline").value_or("").empty();
    }

    const os::Fd& agent_;
    const std::vector<std::string>& ignored_;
    std::vector<pid_t> workers_;
    std::map<pid_t, Process> processes_;
    bool has_seen_library_ = false;
    Instant since_;
    Duration cpu_time_before_{};
};

}  // namespace

void scan_for_mpi(const os::Fd& agent, const std::vector<pid_t>& workers, const std::vector<std::string>& ignored) {
    MpiScan(agent, workers, ignored).run();
}

}  // namespace ddl::run
