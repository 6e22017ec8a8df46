// Looks at this node's workers when somebody asks: their output, their progress, and on request their stacks.
//
// Owned by LiveJob. Does nothing between two questions, and tells core nothing of what it finds.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "run/output/log_pump.hpp"
#include "run/workers/tracer.hpp"
#include "wire/job_status.hpp"

namespace ddl::run {

class RankReports {
public:
    using Ranks = std::vector<wire::RankStatus>;

    RankReports(net::Loop& loop, const LogPump& pump, WorkerChannel& channel)
        : loop_(loop), pump_(pump), channel_(channel) {
    }
    ~RankReports();

    // Completes what the chronicle knows. Without stacks (0 bytes) `done` runs within this call.
    void complete(Ranks ranks, int stack_bytes, std::function<void(Ranks)> done);

private:
    struct Waiting {
        Ranks ranks;
        int stack_bytes = 0;
        std::function<void(Ranks)> done;
    };

    void look_at(wire::RankStatus& rank) const;
    void traced(const std::vector<wire::Trace>& traces);

    net::Loop& loop_;
    const LogPump& pump_;
    WorkerChannel& channel_;
    std::unique_ptr<Tracer> tracer_;
    std::vector<Waiting> waiting_;
};

}  // namespace ddl::run
