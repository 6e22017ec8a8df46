// What -v and launcher.log tell of a job beyond the notes: who joins, chosen addresses and ports, votes, each round's
// timing.
//
// Owned by run::Driver, which shows it what goes into core and what comes out. Values in, one line out, empty where
// there is nothing to say; decides nothing.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "core/node_events.hpp"

namespace ddl::run {

class DebugLines {
public:
    [[nodiscard]] std::string of(const core::NodeEvent& event, Instant now);
    [[nodiscard]] std::string of(const core::NodeEffect& effect, Instant now);

private:
    std::string on(const core::AgentEvent& event);
    std::string on(const core::OwnsEndpoint& event);
    std::string on(const core::PortOpened& event);
    std::string on(const core::PortSaid& event);
    std::string on(const core::PortGone& event);
    std::string on(const core::LinkUp& event);
    std::string on(const core::LinkDown& event);
    std::string on(const core::CallSaid& event);
    std::string on(const core::StorePrepared& event);
    std::string on(const core::WorkerStarted& event);
    std::string on(const core::WorkerEnded& event);
    std::string on(const core::StartWorkers& effect);
    std::string on(const core::CloseStore& effect);
    std::string on(const core::Dial& effect);
    std::string on(const core::SayTo& effect);
    std::string on(const core::ToPort& effect);
    template <class Other>
    std::string on(const Other& /*unused*/) {
        return "";
    }
    [[nodiscard]] std::string name_of(PeerId peer) const;

    Instant now_{};
    std::map<PeerId, std::string> peers_;
    int round_ = 0;
    int base_rank_ = 0;
    Instant begun_{};
    std::optional<Instant> closed_;  // the round before
};

}  // namespace ddl::run
