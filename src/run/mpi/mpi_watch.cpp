#include "run/mpi/mpi_watch.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <utility>

#include "core/mpi/open_mpi_report.hpp"
#include "os/host.hpp"
#include "os/leftovers.hpp"
#include "plan/host_facts.hpp"
#include "plan/mpi_variables.hpp"

namespace ddl::run {

MpiWatch::MpiWatch(net::Loop& loop, std::string directory, const std::vector<std::string>& environment,
                   Callbacks callbacks)
    : loop_(loop),
      directory_(std::move(directory)),
      pipe_path_(directory_ + "/started"),
      callbacks_(std::move(callbacks)),
      has_outer_launcher_(plan::lookup(environment, "PMIX_NAMESPACE").found),
      cleanup_(loop) {
    open_pipe();
    variables_ = plan::mpi_watch_variables(environment, open_port(), pipe_ ? pipe_path_ : "");
}

MpiWatch::~MpiWatch() {
    os::remove_private_directory(directory_);
}

std::uint16_t MpiWatch::open_port() {
    auto bound = net::Listener::bind(loop_, net::Reach::kLoopback, 0);
    const auto accepted = [this](os::Fd socket, const std::string& /*address*/) {
        on_connection(std::move(socket));
    };
    if (!bound || !(*bound)->open({accepted, callbacks_.warn})) {
        return 0;
    }
    listener_ = std::move(*bound);
    return listener_->port();
}

// Open for writing, too, so that the end of a writer is no event.
void MpiWatch::open_pipe() {
    if (!os::restore_directory(directory_) || ::mkfifo(pipe_path_.c_str(), S_IRUSR | S_IWUSR) != 0) {
        return;
    }
    pipe_watch_.reset();
    pipe_.reset(::open(pipe_path_.c_str(), O_RDWR | O_NONBLOCK | O_CLOEXEC));
    if (pipe_) {
        pipe_watch_ = loop_.watch_readable(pipe_.get(), [this] { drain(); });
    } else {
        ::unlink(pipe_path_.c_str());  // a writer would wait for a reader
    }
}

void MpiWatch::begin_round(int world_size) {
    world_size_ = world_size;
    open_pipe();
}

// One read empties the pipe, so it cuts no write in two.
void MpiWatch::drain() {
    std::array<char, 65536> bytes;
    const ssize_t count = ::read(pipe_.get(), bytes.data(), bytes.size());
    if (count > 0 && core::reports_separate_world({bytes.data(), static_cast<std::size_t>(count)}, world_size_,
                                                  has_outer_launcher_)) {
        warn_once();
    }
}

void MpiWatch::on_connection(os::Fd socket) {
    if (!callbacks_.admits(net::peer_end(socket.get()), net::own_end(socket.get()))) {
        return;
    }
    constexpr int kNameBytes = 8;  // MPICH names its shared memory after the world
    core::MpiLayout alone{"ddlaunch-" + os::random_hex(kNameBytes), {{0, 1, ""}}};
    Client& client = clients_.emplace_back(Client{core::MpiWorld(std::move(alone)), nullptr});
    client.stream = std::make_unique<ByteStream>(
        loop_, std::move(socket), [this, &client](std::string_view bytes) { on_pmi(client, bytes); },
        [this, &client] { drop(client); });
}

void MpiWatch::on_pmi(Client& client, std::string_view bytes) {
    client.world.on_pmi(0, bytes);
    if (client.world.any_joined()) {
        warn_once();
    }
    for (const core::MpiEffect& effect : client.world.take_effects()) {
        if (const auto* reply = std::get_if<core::PmiReply>(&effect)) {
            client.stream->send(reply->line);
        } else if (const auto* failure = std::get_if<core::MpiRankFailed>(&effect)) {
            if (!failure->aborted) {
                callbacks_.warn(failure->message + "; --mpi=off keeps ddlaunch out of MPI");
            }
            drop(client);
        }
    }
}

// By the timer, because a stream's callback must not destroy it.
void MpiWatch::drop(Client& client) {
    client.ended = true;
    cleanup_.start(Duration::zero(), [this] { clients_.remove_if([](const Client& one) { return one.ended; }); });
}

void MpiWatch::warn_once() {
    if (world_size_ > 1 && !std::exchange(warned_, true)) {
        callbacks_.warn("a worker has started MPI on its own, so the " + std::to_string(world_size_) +
                        " workers do not form one MPI world; add --mpi=on to join them, or --mpi=off to silence this");
    }
}

}  // namespace ddl::run
