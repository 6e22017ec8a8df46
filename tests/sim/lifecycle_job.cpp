#include "sim/lifecycle_job.hpp"

#include <algorithm>

namespace ddl::sim {

using Sender = core::JobMemory::Sender;

Hosts TrainingJob::spares() const {
    Hosts others = present;
    std::erase_if(others, [this](std::size_t host) { return std::ranges::count(hosts, host) > 0; });
    return others;
}

bool TrainingJob::is_present(std::size_t host) const {
    return std::ranges::count(present, host) > 0;
}

void TrainingJob::print(const std::string& line) {
    transcript += line + '\n';
}

void TrainingJob::tell(const std::vector<state::UserLine>& lines) {
    for (const state::UserLine& line : lines) {
        print("      > " + line.message.line());
        if (line.level == LogLevel::kWarning || line.message.what.contains("not using the snapshot")) {
            warnings.push_back(line.message.line());
        }
    }
}

void TrainingJob::pass(const char* point) {
    if (points_until_kill && (*points_until_kill)-- == 0) {
        print(std::string("    killed ") + point);
        throw Killed();
    }
}

void TrainingJob::join(std::size_t host) {
    if (is_present(host)) {
        return;
    }
    const auto tell_job = [this, host](const wire::JobNote& note) {
        put_note(host, note.key, note.text);
    };
    const auto [entry, is_new] = agents.try_emplace(host, disk_of(host), tell_job);
    if (!is_new) {
        print("  host " + std::to_string(host) + " joins with what it remembers");
    }
    present.push_back(host);
    if (present.size() > 1) {
        agents.at(present.front()).hear_from(entry->second, Sender::kNode);
        spread_memory();
    }
}

void TrainingJob::spread_memory() {
    for (std::size_t index = 1; index < present.size(); ++index) {
        agents.at(present[index]).hear_from(agents.at(present.front()), Sender::kCoordinator);
    }
}

void TrainingJob::begin_round(Hosts ranks) {
    ++generation;
    hosts = std::move(ranks);
    agents.at(present.front()).open_round(generation, ++clock);
    spread_memory();
    std::string line = "  round on hosts";
    for (std::size_t rank = 0; rank < hosts.size(); ++rank) {
        agents.at(hosts[rank]).begin_round(generation, rank);
        line += ' ' + std::to_string(hosts[rank]);
    }
    for (const std::size_t spare : spares()) {
        line += ", spare " + std::to_string(spare);
    }
    print(line);
}

void TrainingJob::kill_agent(std::size_t host) {
    if (agents.erase(host) > 0) {
        has_lost_parts = true;
        print("  host " + std::to_string(host) + " dies");
    }
    std::erase(present, host);
}

void TrainingJob::end_agent(std::size_t host, bool has_job_succeeded) {
    if (const auto agent = agents.find(host); agent != agents.end()) {
        agent->second.end(has_job_succeeded);
        agents.erase(agent);
    }
    std::erase(present, host);
}

void TrainingJob::end_present_agents(bool has_job_succeeded) {
    while (!present.empty()) {
        end_agent(present[dice.below(present.size())], has_job_succeeded);
    }
}

void TrainingJob::put_note(std::size_t host, const std::string& key, const std::string& text) {
    const wire::JobNote note = agents.at(host).memory.notes().put({key, text, generation});
    for (const std::size_t node : present) {
        agents.at(node).memory.notes().merge(note);
    }
}

void TrainingJob::put_mark(std::uint64_t name, const wire::CheckpointMark& mark) {
    for (const std::size_t node : present) {
        agents.at(node).memory.notes().merge(wire::note_of_mark(name, mark));
    }
}

}  // namespace ddl::sim
