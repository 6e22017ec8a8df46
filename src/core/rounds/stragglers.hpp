// Names those whom a running round waits for: ranks that go on long after the others have finished, and nodes whose
// workers do not reach the store. Part of a running round. It only speaks; it ends nothing.
#pragma once

#include <map>
#include <optional>

#include "core/rounds/job.hpp"

namespace ddl::core {

class Stragglers {
public:
    void on_success(Instant now);  // a worker has exited 0
    void on_answer(Job& job, PeerId id, wire::StillRunning running);
    void on_time(Job& job);
    [[nodiscard]] std::optional<Instant> next_deadline() const;

private:
    void name_them(Job& job);

    Instant last_success_{};
    Duration pause_{};  // between two questions; doubles
    std::optional<Instant> ask_at_;
    std::optional<Instant> answers_until_;
    std::size_t asked_ = 0;
    std::map<PeerId, wire::StillRunning> answers_;
};

void name_those_not_at_the_store(Job& job, PeerId server, const wire::StoreClients& clients);

}  // namespace ddl::core
