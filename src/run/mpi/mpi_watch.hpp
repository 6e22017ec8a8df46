// Warns when a worker starts MPI although the plan serves none, and so is a world of one.
//
// The MPI library tells the agent itself, so no call is missed and nothing is polled. A PMI client connects to a
// loopback port, and is served a world of one; Open MPI writes to a named pipe. The workers are never joined into one
// world, where a rank that does not call MPI_Init would hang the others. Owned by run::Workers for all rounds, because
// workers can outlive one. Never blocks, and never ends a worker.
#pragma once

#include <functional>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "core/mpi/mpi_world.hpp"
#include "net/listener.hpp"
#include "net/timer.hpp"
#include "run/mpi/byte_stream.hpp"

namespace ddl::run {

class MpiWatch {
public:
    struct Callbacks {
        std::function<bool(const net::SocketEnd& client, const net::SocketEnd& server)> admits;
        std::function<void(const std::string&)> warn;
    };

    // `directory`: made and removed here. `environment`: of a worker. Without a port or a pipe, that half is left out.
    MpiWatch(net::Loop& loop, std::string directory, const std::vector<std::string>& environment, Callbacks callbacks);
    MpiWatch(const MpiWatch&) = delete;
    MpiWatch& operator=(const MpiWatch&) = delete;
    ~MpiWatch();

    [[nodiscard]] const std::vector<std::string>& variables() const {  // NAME=VALUE, for every worker
        return variables_;
    }
    // Makes the pipe again if it was deleted.
    void begin_round(int world_size);
    // Reads what a worker has written before its end.
    void drain();

private:
    struct Client {
        core::MpiWorld world;
        std::unique_ptr<ByteStream> stream;
        bool ended = false;
    };

    [[nodiscard]] std::uint16_t open_port();  // 0: none
    void open_pipe();
    void on_connection(os::Fd socket);
    void on_pmi(Client& client, std::string_view bytes);
    void drop(Client& client);
    void warn_once();

    net::Loop& loop_;
    std::string directory_;
    std::string pipe_path_;
    Callbacks callbacks_;
    bool has_outer_launcher_;
    int world_size_ = 1;
    bool warned_ = false;
    std::vector<std::string> variables_;
    std::unique_ptr<net::Listener> listener_;
    std::list<Client> clients_;
    net::Timer cleanup_;
    os::Fd pipe_;
    std::unique_ptr<net::Watch> pipe_watch_;
};

}  // namespace ddl::run
