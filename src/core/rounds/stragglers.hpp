// Tells the user what a running round is waiting for: ranks that still run long after the others have finished, and
// nodes whose workers have not connected to the store. This code is part of a running round. It only prints messages,
// and never ends a worker or a round.
#pragma once

#include <map>
#include <optional>

#include "core/rounds/job.hpp"

namespace ddl::core {

class Stragglers {
public:
    // Records that a worker has exited with 0.
    void on_success(Instant now);
    void on_answer(Job& job, PeerId id, wire::StillRunning running);
    void on_time(Job& job);
    [[nodiscard]] std::optional<Instant> next_deadline() const;

private:
    void name_them(Job& job);

    Instant last_success_{};
    // The interval at which the nodes are asked which ranks still run. It doubles each time, up to an hour.
    Duration pause_{};
    std::optional<Instant> ask_at_;
    std::optional<Instant> answers_until_;
    std::size_t asked_ = 0;
    std::map<PeerId, wire::StillRunning> answers_;
};

void name_those_not_at_the_store(Job& job, PeerId server, const wire::StoreClients& clients);

}  // namespace ddl::core
