// Writes a timeline in the Trace Event Format. The job as a whole appears as the first process of the trace, each node
// as a further process, and each of a node's lanes (rows of workers) as a thread.
#include "commands/timeline/timeline.hpp"
#include "run/views/view_text.hpp"
#include "wire/job_status.hpp"

namespace ddl::commands {

std::string timeline_trace(const Timeline& timeline) {
    std::string events;
    std::int64_t process = 0;
    // One counter numbers all threads, because Perfetto expects thread ids to be unique across processes.
    std::int64_t next_id = 1;
    const auto add = [&events, &process](std::string_view name, std::int64_t thread, const std::string& rest) {
        events += run::filled(R"({}{"name":{},"pid":{},"tid":{},{}})",
                              {events.empty() ? "\n" : ",\n", run::string_literal(name), process, thread, rest});
    };
    const auto call = [&add](const char* what, std::int64_t id, std::string_view name) {
        add(run::filled("{}_name", {what}), id,
            run::filled(R"("ph":"M","args":{"name":{}})", {run::string_literal(name)}));
        add(run::filled("{}_sort_index", {what}), id, run::filled(R"("ph":"M","args":{"sort_index":{}})", {id}));
    };
    call("process", process = next_id, "job");
    call("thread", next_id++, "rounds");
    call("thread", next_id++, "events");
    for (const Timeline::Round& round : timeline.rounds) {
        add(run::filled("round {}", {round.number}), process,
            run::filled(R"("cat":"round","ph":"X","ts":{},"dur":{},"args":{"world_size":{}})",
                        {round.from, round.to - round.from, round.world_size}));
    }
    for (const Timeline::Incident& incident : timeline.incidents) {
        add(incident.name, process + 1,
            run::filled(R"("cat":"event","ph":"i","s":"t","ts":{},"args":{"text":{}})",
                        {incident.at, run::string_literal(incident.text)}));
    }
    for (const Timeline::Node& node : timeline.nodes) {
        call("process", process = next_id, node.name);
        for (std::int64_t lane = 0; lane < node.lanes; ++lane) {
            call("thread", next_id++, run::filled("worker {}", {lane}));
        }
        for (const Timeline::Worker& worker : node.workers) {
            const char* name = worker.end == Timeline::End::kFailed ? "rank {} failed"
                               : worker.end == Timeline::End::kLost ? "rank {} lost"
                                                                    : "rank {}";
            add(run::filled(name, {worker.rank}), process + worker.lane,
                run::filled(R"("cat":"worker","ph":"X","ts":{},"dur":{},"args":{"generation":{},"pid":{},"end":{}})",
                            {worker.from, worker.to - worker.from, timeline.rounds[worker.round].generation, worker.pid,
                             run::string_literal(worker.how)}));
        }
    }
    return run::filled("{\"traceEvents\":[{}\n],\"otherData\":{\"began\":{}{}}}\n",
                       {events, run::string_literal(timeline.began),
                        timeline.account ? ",\"account\":" + wire::account_json(*timeline.account) : ""});
}

}  // namespace ddl::commands
