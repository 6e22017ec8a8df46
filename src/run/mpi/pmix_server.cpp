#include "run/mpi/pmix_server.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <future>
#include <mutex>
#include <thread>
#include <vector>

#include "base/text.hpp"
#include "core/mpi/mpi_layout.hpp"
#include "os/module.hpp"
#include "os/process.hpp"
#include "os/unix_socket.hpp"
#include "run/mpi/pmix_abi.hpp"

namespace ddl::run {
namespace {

using Record = wire::MpiRecord;

// Builds an array of pmix::Info entries, and owns the strings and array headers that the entries point to.
class InfoList {
public:
    void number(const char* key, pmix::Type type, std::uint64_t value) {
        pmix::Info& info = infos_.emplace_back();
        std::string_view(key).copy(info.key.data(), info.key.size() - 1);
        info.value.type = type;
        info.value.data[0] = value;
    }
    void count(const char* key, int value, pmix::Type type = pmix::Type::kUint32) {
        number(key, type, static_cast<std::uint64_t>(value));
    }
    void pointer(const char* key, pmix::Type type, const void* value) {
        number(key, type, reinterpret_cast<std::uintptr_t>(value));
    }
    void text(const char* key, std::string value) {
        pointer(key, pmix::Type::kString, texts_.emplace_back(std::move(value)).c_str());
    }
    void list(const char* key, InfoList& inner) {
        arrays_.push_back({pmix::Type::kInfo, inner.size(), inner.data()});
        pointer(key, pmix::Type::kArray, &arrays_.back());
    }

    [[nodiscard]] pmix::Info* data() {
        return infos_.data();
    }
    [[nodiscard]] std::size_t size() const {
        return infos_.size();
    }

private:
    std::vector<pmix::Info> infos_;
    std::deque<std::string> texts_;
    std::deque<pmix::Array> arrays_;
};

struct PendingFence {
    std::string data;
    pmix::Fenced done = nullptr;
    void* context = nullptr;
};

// The state that libpmix's thread and the main thread share. It is global, because libpmix passes no user pointer to
// the fence callback.
struct PmixState {
    std::mutex mutex;
    // The fences that have not completed, oldest first. Only the first has been sent to the agent.
    std::deque<PendingFence> fences;
    std::size_t world_size = 0;
    std::vector<os::Fd> other_agents;  // The agents of the machine's other Slurm tasks.
    std::thread completing;  // The newest thread of complete_later(). Each of these threads joins its predecessor.
};

PmixState& pmix_state() {
    static PmixState state;
    return state;
}

// Sends the record to all agents of this machine, each of which picks out what concerns its worker. Every agent takes
// part in a fence, but only the first one carries its data.
void write_record(const Record& record) {
    for (const os::Fd& agent : pmix_state().other_agents) {
        const bool is_fence = record.kind == Record::Kind::kFence;
        static_cast<void>(os::send_whole(agent.get(), wire::encode_record(is_fence ? Record{record.kind} : record)));
    }
    const std::string bytes = wire::encode_record(record);
    for (std::string_view rest = bytes; !rest.empty();) {
        const ssize_t count = ::write(os::kPassedDescriptor, rest.data(), rest.size());
        if (count < 0 && errno != EINTR) {
            ::_exit(0);
        }
        rest.remove_prefix(count > 0 ? static_cast<std::size_t>(count) : 0);
    }
}

void tell_record(const Record& record) {
    const std::scoped_lock lock(pmix_state().mutex);
    write_record(record);
}

Record read_record(wire::MpiRecordParser& parser) {
    for (;;) {
        Result<std::optional<Record>> record = parser.next();
        if (record && *record) {
            return std::move(**record);
        }
        std::array<char, 65536> bytes;
        const ssize_t count = ::read(os::kPassedDescriptor, bytes.data(), bytes.size());
        if (!record || count == 0 || (count < 0 && errno != EINTR)) {
            ::_exit(0);
        }
        parser.feed({bytes.data(), count > 0 ? static_cast<std::size_t>(count) : 0});
    }
}

[[noreturn]] void fail_to_serve(const std::string& why) {
    tell_record({Record::Kind::kFailed, 0, 0, why});
    ::_exit(1);
}

template <Record::Kind kKind>
pmix::Status on_client(const pmix::Proc* client, void* /*object*/, pmix::Completed /*done*/, void* /*context*/) {
    tell_record({kKind, static_cast<int>(client->rank)});
    return pmix::kOperationSucceeded;
}

// Calls `done` on another thread, in the order of the calls to this function. It cannot be called directly, because
// libpmix holds locks during our callbacks that `done` also takes.
void complete_later(pmix::Completed done, pmix::Status status, void* context) {
    PmixState& state = pmix_state();
    const std::scoped_lock lock(state.mutex);
    state.completing = std::thread([before = std::move(state.completing), done, status, context]() mutable {
        if (before.joinable()) {
            before.join();
        }
        done(status, context);
    });
}

pmix::Status on_abort(const pmix::Proc* client, void* /*object*/, int code, const char* /*message*/,
                      pmix::Proc* /*targets*/, std::size_t /*count*/, pmix::Completed done, void* context) {
    tell_record({Record::Kind::kAborted, static_cast<int>(client->rank), code});
    complete_later(done, pmix::kSuccess, context);
    return pmix::kSuccess;
}

// Open MPI 5 sends its error messages to this callback. Answering "not supported" makes the worker print them to its
// own stderr. Without an answer they would be lost.
void on_log(const pmix::Proc* /*client*/, const pmix::Info* /*entries*/, std::size_t /*count*/,
            const pmix::Info* /*infos*/, std::size_t /*number*/, pmix::Completed done, void* context) {
    complete_later(done, pmix::kNotSupported, context);
}

pmix::Status on_fence(const pmix::Proc* members, std::size_t count, const pmix::Info* /*infos*/, std::size_t /*number*/,
                      char* data, std::size_t size, pmix::Fenced done, void* context) {
    PmixState& state = pmix_state();
    const std::scoped_lock lock(state.mutex);
    if (count != state.world_size && (count != 1 || members->rank != pmix::kAllRanks)) {
        return pmix::kNotSupported;
    }
    state.fences.push_back({size == 0 ? std::string() : std::string(data, size), done, context});
    if (state.fences.size() == 1) {
        write_record({Record::Kind::kFence, 0, 0, state.fences.front().data});
    }
    return pmix::kSuccess;
}

void complete_fence(std::string data) {
    PmixState& state = pmix_state();
    std::unique_lock lock(state.mutex);
    if (state.fences.empty()) {
        return;
    }
    const PendingFence fence = std::move(state.fences.front());
    state.fences.pop_front();
    if (!state.fences.empty()) {
        write_record({Record::Kind::kFence, 0, 0, state.fences.front().data});
    }
    lock.unlock();
    std::string* const kept = std::make_unique<std::string>(std::move(data)).release();
    const pmix::Release release = [](void* bytes) {
        std::default_delete<std::string>()(static_cast<std::string*>(bytes));
    };
    fence.done(pmix::kSuccess, kept->empty() ? nullptr : kept->data(), kept->size(), fence.context, release, kept);
}

std::string ranks_of(const core::MpiMachine& machine) {
    std::vector<std::string> ranks;
    for (const int rank : machine.ranks) {
        ranks.push_back(std::to_string(rank));
    }
    return join(ranks, ",");
}

// The listening socket is this process's standard input. The agent ends this process if the others do not come.
void accept_other_agents(std::size_t count) {
    std::vector<os::Fd>& agents = pmix_state().other_agents;
    while (agents.size() < count) {
        pollfd listener{STDIN_FILENO, POLLIN, 0};
        ::poll(&listener, 1, -1);
        if (std::optional<os::UnixPeer> agent = os::accept_peer(STDIN_FILENO)) {
            ::fcntl(agent->fd.get(), F_SETFL, 0);  // writes must block, as those to the first agent do
            agents.push_back(std::move(agent->fd));
        }
    }
}

class PmixServer {
public:
    PmixServer(const std::string& path, std::string directory, const core::MpiLayout& layout)
        : path_(path),
          directory_(std::move(directory)),
          layout_(layout),
          machines_(layout.machines()),
          own_(core::machine_of(machines_, layout.here().first_rank)) {
        accept_other_agents(machines_[own_].agents - 1);
        const Result<os::SharedLibrary> library = os::SharedLibrary::open(path);
        if (!library) {
            fail_to_serve("cannot load libpmix: " + library.error().message);
        }
        if (!library->find("PMIx_server_init", calls_.server_init) ||
            !library->find("PMIx_generate_regex", calls_.generate_regex) ||
            !library->find("PMIx_generate_ppn", calls_.generate_ppn) ||
            !library->find("PMIx_server_register_nspace", calls_.register_nspace) ||
            !library->find("PMIx_server_register_client", calls_.register_client) ||
            !library->find("PMIx_server_setup_fork", calls_.setup_fork) ||
            !library->find("PMIx_Error_string", calls_.error_string)) {
            fail_to_serve(path + " is not libpmix");
        }
    }

    void start() {
        pmix_state().world_size = static_cast<std::size_t>(layout_.size());
        host_ = {on_client<Record::Kind::kJoined>, on_client<Record::Kind::kFinalized>, on_abort, on_fence};
        host_.log = on_log;
        InfoList options;
        options.text("pmix.srvr.tmpdir", directory_);
        options.text("pmix.sys.tmpdir", directory_);
        options.text("pmix.hname", machines_[own_].host);
        check("PMIx_server_init", calls_.server_init(&host_, options.data(), options.size()));
        register_world();
        for (const int rank : machines_[own_].ranks) {
            register_worker(rank);
        }
        tell_record({Record::Kind::kReady});
    }

private:
    void check(const char* call, pmix::Status status) const {
        if (status != pmix::kSuccess && status != pmix::kOperationSucceeded) {
            fail_to_serve(std::string(call) + " of " + path_ + " failed: " + calls_.error_string(status));
        }
    }

    template <class Call>
    void await(const char* name, const Call& call) const {
        const auto result = std::make_shared<std::promise<pmix::Status>>();
        // Keep the promise alive: libpmix's thread may still be inside set_value() when get() returns.
        results_.push_back(result);
        const pmix::Status status =
            call([](pmix::Status end, void* to) { static_cast<std::promise<pmix::Status>*>(to)->set_value(end); },
                 result.get());
        check(name, status == pmix::kSuccess ? result->get_future().get() : status);
    }

    void add_maps(InfoList& world) const {
        std::vector<std::string> hosts;
        std::vector<std::string> ranks;
        for (const core::MpiMachine& machine : machines_) {
            hosts.push_back(machine.host);
            ranks.push_back(ranks_of(machine));
        }
        add_map(world, "pmix.nmap", calls_.generate_regex, join(hosts, ","));
        add_map(world, "pmix.pmap", calls_.generate_ppn, join(ranks, ";"));
    }

    // Has libpmix encode `list` as a node or process map, and adds the map to `world`. A compressed map (prefix "blob")
    // contains null bytes, so it needs the type kRegex instead of kString.
    void add_map(InfoList& world, const char* key, pmix::Status (*generate)(const char*, char**),
                 const std::string& list) const {
        char* map = nullptr;
        check(key, generate(list.c_str(), &map));
        world.pointer(key, std::string_view(map).starts_with("blob") ? pmix::Type::kRegex : pmix::Type::kString, map);
    }

    // Registers the MPI world with libpmix. Only this node's ranks are described one by one; libpmix derives the
    // locations of the other ranks from the node and process maps.
    void register_world() const {
        const core::MpiMachine& here = machines_[own_];
        const int local_size = static_cast<int>(here.ranks.size());
        InfoList world;
        world.text("pmix.jobid", layout_.name);
        for (const char* key : {"pmix.univ.size", "pmix.job.size", "pmix.max.size"}) {
            world.count(key, layout_.size());
        }
        world.count("pmix.job.napps", 1);
        world.count("pmix.num.nodes", static_cast<int>(machines_.size()));
        add_maps(world);
        world.count("pmix.local.size", local_size);
        world.text("pmix.lpeers", ranks_of(here));
        world.count("pmix.lldr", here.ranks.front(), pmix::Type::kRank);
        world.text("pmix.tmpdir", directory_);
        world.text("pmix.nsdir", directory_ + "/session");
        world.count("pmix.tdir.rmclean", 1, pmix::Type::kBool);
        std::deque<InfoList> workers;
        for (int i = 0; i < local_size; ++i) {
            InfoList& worker = workers.emplace_back();
            worker.count("pmix.rank", here.ranks[static_cast<std::size_t>(i)], pmix::Type::kRank);
            worker.count("pmix.appnum", 0);
            worker.count("pmix.lrank", i, pmix::Type::kUint16);
            worker.count("pmix.nrank", i, pmix::Type::kUint16);
            worker.count("pmix.nodeid", static_cast<int>(own_));
            worker.text("pmix.hname", here.host);
            world.list("pmix.pdata", worker);
        }
        await("PMIx_server_register_nspace", [&](pmix::Completed done, void* context) {
            return calls_.register_nspace(layout_.name.c_str(), local_size, world.data(), world.size(), done, context);
        });
    }

    void register_worker(int rank) const {
        pmix::Proc worker;
        layout_.name.copy(worker.nspace.data(), worker.nspace.size() - 1);
        worker.rank = static_cast<std::uint32_t>(rank);
        await("PMIx_server_register_client", [&](pmix::Completed done, void* context) {
            return calls_.register_client(&worker, ::geteuid(), ::getegid(), nullptr, done, context);
        });
        char** variables = nullptr;
        check("PMIx_server_setup_fork", calls_.setup_fork(&worker, &variables));
        for (; variables != nullptr && *variables != nullptr; ++variables) {
            tell_record({Record::Kind::kVariable, rank, 0, *variables});
        }
    }

    std::string path_;
    std::string directory_;
    const core::MpiLayout& layout_;
    std::vector<core::MpiMachine> machines_;
    std::size_t own_;
    pmix::Library calls_;
    pmix::Host host_;
    mutable std::vector<std::shared_ptr<std::promise<pmix::Status>>> results_;
};

}  // namespace

void serve_pmix(const std::string& library, const std::string& directory) {
    ::prctl(PR_SET_NAME, "ddl-pmix");
    // Ignore termination signals. Schedulers signal every process of a job, but the workers need this server until they
    // have finished MPI_Finalize.
    for (const int number : {SIGPIPE, SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2}) {
        ::signal(number, SIG_IGN);
    }
    // Select libpmix's "hash" data store. Its shared-memory stores work only if client and server have the same
    // release.
    ::setenv("PMIX_MCA_gds", "hash", 0);
    wire::MpiRecordParser parser;
    std::vector<Record> records;
    while (records.empty() || records.back().kind != Record::Kind::kStart) {
        records.push_back(read_record(parser));
    }
    const Result<core::MpiLayout> layout = core::make_mpi_layout(records, records.back().rank);
    if (!layout) {
        fail_to_serve(layout.error().message);
    }
    PmixServer server(library, directory, *layout);
    server.start();
    for (;;) {
        complete_fence(read_record(parser).text);
    }
}

}  // namespace ddl::run
