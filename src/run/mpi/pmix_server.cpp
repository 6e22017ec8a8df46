#include "run/mpi/pmix_server.hpp"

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
    std::thread completing;  // The newest thread of complete_later(). Each of these threads joins its predecessor.
};

PmixState& pmix_state() {
    static PmixState state;
    return state;
}

void write_record(const Record& record) {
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

std::string ranks_of(const core::MpiNode& node) {
    std::string text = std::to_string(node.first_rank);
    for (int i = 1; i < node.workers; ++i) {
        text += "," + std::to_string(node.first_rank + i);
    }
    return text;
}

class PmixServer {
public:
    PmixServer(const std::string& path, std::string directory) : path_(path), directory_(std::move(directory)) {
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

    void start(const core::MpiLayout& layout) {
        pmix_state().world_size = static_cast<std::size_t>(layout.size());
        host_ = {on_client<Record::Kind::kJoined>, on_client<Record::Kind::kFinalized>, on_abort, on_fence};
        host_.log = on_log;
        InfoList options;
        options.text("pmix.srvr.tmpdir", directory_);
        options.text("pmix.sys.tmpdir", directory_);
        options.text("pmix.hname", layout.here().host);
        check("PMIx_server_init", calls_.server_init(&host_, options.data(), options.size()));
        register_world(layout);
        for (int i = 0; i < layout.here().workers; ++i) {
            register_worker(layout, layout.here().first_rank + i);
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

    void add_maps(InfoList& world, const core::MpiLayout& layout) const {
        std::vector<std::string> hosts;
        std::vector<std::string> ranks;
        for (const core::MpiNode& node : layout.nodes) {
            hosts.push_back(node.host);
            ranks.push_back(ranks_of(node));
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
    void register_world(const core::MpiLayout& layout) const {
        const core::MpiNode& here = layout.here();
        InfoList world;
        world.text("pmix.jobid", layout.name);
        for (const char* key : {"pmix.univ.size", "pmix.job.size", "pmix.max.size"}) {
            world.count(key, layout.size());
        }
        world.count("pmix.job.napps", 1);
        world.count("pmix.num.nodes", static_cast<int>(layout.nodes.size()));
        add_maps(world, layout);
        world.count("pmix.local.size", here.workers);
        world.text("pmix.lpeers", ranks_of(here));
        world.count("pmix.lldr", here.first_rank, pmix::Type::kRank);
        world.text("pmix.tmpdir", directory_);
        world.text("pmix.nsdir", directory_ + "/session");
        world.count("pmix.tdir.rmclean", 1, pmix::Type::kBool);
        std::deque<InfoList> workers;
        for (int i = 0; i < here.workers; ++i) {
            InfoList& worker = workers.emplace_back();
            worker.count("pmix.rank", here.first_rank + i, pmix::Type::kRank);
            worker.count("pmix.appnum", 0);
            worker.count("pmix.lrank", i, pmix::Type::kUint16);
            worker.count("pmix.nrank", i, pmix::Type::kUint16);
            worker.count("pmix.nodeid", static_cast<int>(layout.own));
            worker.text("pmix.hname", here.host);
            world.list("pmix.pdata", worker);
        }
        await("PMIx_server_register_nspace", [&](pmix::Completed done, void* context) {
            return calls_.register_nspace(layout.name.c_str(), here.workers, world.data(), world.size(), done, context);
        });
    }

    void register_worker(const core::MpiLayout& layout, int rank) const {
        pmix::Proc worker;
        layout.name.copy(worker.nspace.data(), worker.nspace.size() - 1);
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
    PmixServer server(library, directory);
    wire::MpiRecordParser parser;
    std::vector<Record> records;
    while (records.empty() || records.back().kind != Record::Kind::kStart) {
        records.push_back(read_record(parser));
    }
    const Result<core::MpiLayout> layout = core::make_mpi_layout(records, records.back().rank);
    if (!layout) {
        fail_to_serve(layout.error().message);
    }
    server.start(*layout);
    for (;;) {
        complete_fence(read_record(parser).text);
    }
}

}  // namespace ddl::run
