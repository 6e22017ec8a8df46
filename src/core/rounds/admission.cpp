#include "core/rounds/admission.hpp"

#include <algorithm>
#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "core/notice.hpp"
#include "core/rounds/program_facts.hpp"

namespace ddl::core {
namespace {

std::string nodes_text(const wire::JobConfig& terms) {
    const std::string max = std::to_string(terms.max_nodes);
    return terms.min_nodes == terms.max_nodes ? max : std::to_string(terms.min_nodes) + ":" + max;
}

constexpr int kMaxWorkersPerNode = 4096;
constexpr int kRefusalsSaid = 8;

struct Difference {
    SettingInfo info;
    std::string of_node;
    std::string of_job;
};

std::vector<Difference> differences(const JobSettings& node, const JobSettings& job) {
    std::vector<Difference> found;
    std::size_t row = 0;
    for_each_setting([&](auto member, const SettingInfo& info) {
        if (node.*member != job.*member && (found.empty() || found.back().info.name != info.name)) {
            found.push_back({info, setting_texts(node)[row].value, setting_texts(job)[row].value});
        }
        ++row;
    });
    return found;
}

// What a node has to be told instead, with both nodes' names.
struct Disagreement {
    const std::string& node;
    const std::string& host;

    [[nodiscard]] std::string about(const std::string& flag, const std::string& theirs, const std::string& ours) const {
        return flag + " is " + theirs + " on " + node + " but " + ours + " on " + host;
    }
    [[nodiscard]] UserMessage settled(const std::string& flag, const std::string& theirs, const std::string& ours,
                                      const std::string& line) const {
        return {.what = about(flag, theirs, ours), .remedy = "try " + line + " on " + node};
    }
    [[nodiscard]] UserMessage settled(const std::string& flag, const std::string& theirs,
                                      const std::string& ours) const {
        return settled(flag, theirs, ours, flag + " " + ours);
    }
};

// What the agent in this process runs, once it has said hello.
wire::ProgramFacts local_program(const Roster& roster) {
    return roster.contains(PeerId::kLocal) && roster.at(PeerId::kLocal).hello ? roster.at(PeerId::kLocal).node().program
                                                                              : wire::ProgramFacts{};
}

// Two people, or two jobs of one, have chosen the same port.
UserMessage of_another_job(const Job& job, const wire::Hello& hello, const wire::ProgramFacts& own) {
    constexpr std::uint16_t kLastPort = 65'535;
    const std::uint16_t port = job.settings.self.port;
    const std::string free =
        port == 0 || port == kLastPort
            ? "another port in --rdzv-endpoint"
            : "--rdzv-endpoint " + host_and_port(job.settings.endpoint_host, static_cast<std::uint16_t>(port + 1));
    return {.what = "another job runs at this port: " +
                    how_commands_differ({hello.node.name, hello.node.program}, {job.settings.local_name, own}),
            .remedy = "try " + free +
                      " on all nodes of the new job. If both programs belong to one job, give them the same --rdzv-id"};
}

}  // namespace

// Whoever numbers the nodes may give each its own arguments. A number that is taken, or one in a job without numbers,
// points to a second job at this port.
bool Admission::has_number_of_its_own(const Job& job, const wire::Hello& hello) const {
    const auto is_taken = [this, &job](const Number& number) {
        const auto holder = numbers_.find(number);
        return holder != numbers_.end() && job.roster.contains(holder->second) &&
               job.roster.at(holder->second).is_present();
    };
    const Number number{hello.node.requested_rank, hello.node.scheduler_order};
    return number != Number{} && !is_taken(number) && !is_taken(Number{});
}

UserMessage Admission::objection(const Job& job, const wire::Hello& hello) const {
    const wire::JobConfig& ours = job.settings.terms;
    const wire::JobConfig& theirs = hello.terms;
    const Disagreement differs{hello.node.name, job.settings.local_name};
    const wire::ProgramFacts own = local_program(job.roster);
    const bool other_program = are_other_programs(hello.node.program, own);
    if (theirs.job_id_typed && theirs.job_id != ours.job_id) {
        return other_program ? of_another_job(job, hello, own)
                             : differs.settled("--rdzv-id", theirs.job_id, ours.job_id);
    }
    if (theirs.has_another_endpoint_than(ours)) {
        return {.what = differs.about("the endpoint", theirs.endpoint_name, ours.endpoint_name),
                .remedy = "if both are parts of one job, give them the same --rdzv-id"};
    }
    // Without an id or a place of its own it may as well be another job's node that found this port.
    const bool belongs_here =
        (theirs.job_id_typed && ours.job_id_typed) || ours.backend == "static" || has_number_of_its_own(job, hello);
    if (other_program && !belongs_here) {
        return of_another_job(job, hello, own);
    }
    if (theirs.min_nodes != ours.min_nodes || theirs.max_nodes != ours.max_nodes) {
        return differs.settled("--nnodes", nodes_text(theirs), nodes_text(ours));
    }
    for (const auto& [info, of_node, of_job] : differences(theirs, ours)) {
        if (info.mismatch == Mismatch::kRefuse) {
            const std::string name(info.name);
            if (info.is_flag() && info.default_text == "off") {  // a switch takes no value
                const bool has_it = of_node != info.default_text;
                return {.what = differs.about(name, has_it ? "given" : "missing", has_it ? "missing" : "given"),
                        .remedy = "pass it on all nodes or on none"};
            }
            const std::string typed = of_job.substr(0, of_job.find(' '));  // without its unit
            return differs.settled(
                name, of_node, of_job,
                info.is_flag() ? concat({name, " ", typed}) : concat({"--rdzv-conf ", name, "=", typed}));
        }
    }
    if (theirs.backend != ours.backend) {
        return differs.settled("--rdzv-backend", theirs.backend, ours.backend);
    }
    if (theirs.command_digest != ours.command_digest && !belongs_here) {
        return {.what = how_commands_differ({hello.node.name, hello.node.program}, {job.settings.local_name, own}),
                .remedy =
                    "use the same command on all nodes, or add --rdzv-id=NAME on all of them to allow different ones"};
    }
    if (const auto unfit = banned_.find(hello.node.name); unfit != banned_.end()) {
        return {hello.node.name + " was removed as faulty: " + unfit->second};
    }
    if (hello.node.workers < 1 || hello.node.workers > kMaxWorkersPerNode) {
        return {"--nproc-per-node is " + std::to_string(hello.node.workers) + " on " + hello.node.name +
                "; the allowed range is 1 to " + std::to_string(kMaxWorkersPerNode)};
    }
    return {};
}

void Admission::ban(const std::string& node, const std::string& why) {
    banned_[node] = why;
}

void Admission::refuse(Job& job, PeerId id, const std::string& name, const UserMessage& reason, bool awaited) {
    const std::string& address = job.roster.at(id).address;
    const UserMessage text{.what = name + (address.empty() ? "" : " (" + address + ")") + " was refused",
                           .why = reason.what,
                           .remedy = reason.remedy};
    if (++refusals_ <= kRefusalsSaid) {
        job.say(Severity::kWarning, text);
        for (const PeerId other : job.roster.remote()) {
            if (awaited && other != id && job.roster.at(other).hello) {
                job.send(other, as_notice(text, true));
            }
        }
    }
    job.send(id, wire::Refused{reason.line(), job.settings.terms.job_id, job.settings.terms.endpoint_name,
                               static_cast<int>(reason.remedy.size())});
}

void Admission::report_unable(Job& job, const std::string& node, const std::string& how) {
    if (++refusals_ <= kRefusalsSaid) {
        job.notify_all("node " + node + " cannot take part: " + how, true);
    }
}

void Admission::remark_on_newcomer(Job& job, PeerId id, bool first_round) {
    const wire::Hello& hello = *job.roster.at(id).hello;
    const Number number{hello.node.requested_rank, hello.node.scheduler_order};
    numbers_[number == Number{} && id == PeerId::kLocal ? Number{0, std::nullopt} : number] = id;  // torchrun's default
    // A rank is a wish: one file or one line for all nodes names the same everywhere.
    if (const std::optional<int> wish = hello.node.requested_rank; wish && first_round && !shared_rank_said_) {
        const PeerId other = std::exchange(wishes_.try_emplace(*wish, id).first->second, id);
        if (other != id && job.roster.contains(other) && job.roster.at(other).is_present()) {
            shared_rank_said_ = true;
            job.say(Severity::kInfo, "node rank " + std::to_string(*wish) + " was given to both " +
                                         job.roster.at(other).node().name + " and " + hello.node.name +
                                         "; one of them gets a different rank");
        }
    }
    // What differs may be meant (a node's own folder, say), or be an old copy of the script.
    if (hello.terms.command_digest == job.settings.terms.command_digest) {
        return;
    }
    const std::string difference = how_commands_differ({hello.node.name, hello.node.program},
                                                       {job.settings.local_name, local_program(job.roster)});
    // Or each node was meant to run a job of its own, and would now do only a part of its work.
    const std::string warning = difference + as_hint(job.settings.inference);
    const bool may_be_merged = first_round && !job.settings.inference.empty();
    if (may_be_merged) {
        job.send(id, as_notice({warning}, true));
    }
    if (may_be_merged && !std::exchange(merge_said_, true)) {
        job.say(Severity::kWarning, warning);
    } else {
        job.say(Severity::kInfo, difference);
    }
}

void Admission::correct_settings(Job& job, PeerId id, const JobSettings& held) {
    std::vector<std::string> parts;
    for (const auto& [info, of_node, of_job] : differences(held, job.settings.terms)) {
        parts.push_back(concat({info.name, " is ", of_job, ", not ", of_node}));
    }
    if (parts.empty()) {
        return;
    }
    const std::string text = concat({"node ", job.roster.at(id).node().name,
                                     " was started with other settings; the job keeps its own: ", join(parts, "; ")});
    job.send(id, wire::Notice{.message = {text}, .warning = true, .common = true, .settings = job.settings.terms});
    if (id != PeerId::kLocal && ++corrections_ <= kRefusalsSaid) {
        job.say(Severity::kWarning, text);
    }
}

void Admission::adopt_settings(Job& job, PeerId from, const JobSettings& settings) {
    const JobSettings former = job.settings.terms;
    job.settings.terms.adopt(settings);
    std::vector<PeerId> peers = job.roster.remote();
    peers.push_back(PeerId::kLocal);
    for (const PeerId id : peers) {
        if (id != from && job.roster.contains(id) && job.roster.at(id).hello) {
            correct_settings(job, id, former);
        }
    }
}

void Admission::compare_programs(Job& job, const std::vector<Candidate>& order) {
    const wire::ProgramFacts& first = order.front().facts.program;
    const bool equal = std::all_of(order.begin(), order.end(), [&first](const Candidate& candidate) {
        return candidate.facts.program.bytes == first.bytes && candidate.facts.program.digest == first.digest;
    });
    if (equal) {
        return;
    }
    std::vector<NodeProgram> programs;
    programs.reserve(order.size());
    for (const Candidate& candidate : order) {
        programs.push_back({job.name_of(job.roster.at(candidate.peer)), candidate.facts.program});
    }
    if (const std::optional<std::string> difference = differing_copies(programs);
        difference && *difference != difference_said_) {
        difference_said_ = *difference;
        job.notify_all(*difference, true);
    }
}

}  // namespace ddl::core
