// Collects details about this node's workers for a status request: their output, progress, resource use and stacks.
//
// LiveJob owns this object. It does nothing unless there was a recent request, and it does not pass its findings to the
// state machines in core.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "run/hangs/work_watch.hpp"
#include "run/live/usage_meter.hpp"
#include "run/output/log_pump.hpp"
#include "run/workers/progress_watch.hpp"
#include "run/workers/tracer.hpp"
#include "stacks/stack_sampler.hpp"
#include "wire/control/message.hpp"

namespace ddl::run {

class RankReports {
public:
    using Ranks = std::vector<wire::RankStatus>;

    RankReports(const plan::LaunchPlan& plan, Children& children, LogPump& pump, WorkerChannel& channel,
                StackReader& reader, ProgressWatch& progress, WorkWatch& work, HardwareWatch& hardware)
        : plan_(plan),
          children_(children),
          pump_(pump),
          channel_(channel),
          reader_(reader),
          progress_(progress),
          work_(work),
          usage_(hardware) {
    }

    // Adds the details that `order` asks for to `ranks`, which come from the job's history (core::Chronicle), and
    // passes them to `done`. `done` runs within this call, unless stacks must be taken or inspected first.
    void complete(Ranks ranks, const control::ReportRanks& order, std::function<void(Ranks)> done);

private:
    struct Waiting {
        Ranks ranks;
        std::size_t stack_bytes = 0;
        std::function<void(Ranks)> done;
    };

    void look_at(wire::RankStatus& rank) const;
    [[nodiscard]] std::string error_before_pause(const wire::RankStatus& rank, Duration idle_for);
    void measure(wire::RankStatus& rank);
    void sample(Ranks& ranks, Duration window, std::size_t stack_bytes);
    void traced(const std::vector<wire::Trace>& traces);

    const plan::LaunchPlan& plan_;
    Children& children_;
    LogPump& pump_;
    WorkerChannel& channel_;
    StackReader& reader_;
    ProgressWatch& progress_;
    WorkWatch& work_;
    UsageMeter usage_;
    stacks::StackSampler sampler_;
    std::unique_ptr<Tracer> tracer_;
    std::vector<Waiting> waiting_;
};

}  // namespace ddl::run
