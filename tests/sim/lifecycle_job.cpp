#include "sim/lifecycle_job.hpp"

namespace ddl::sim {

void TrainingJob::print(const std::string& line) {
    transcript += line + '\n';
}

void TrainingJob::tell(const std::vector<state::UserLine>& lines) {
    for (const state::UserLine& line : lines) {
        print("      > " + line.text);
        if (line.level == LogLevel::kWarning) {
            warnings.push_back(line.text);
        }
    }
}

void TrainingJob::pass(const char* point) {
    if (points_until_kill && (*points_until_kill)-- == 0) {
        print(std::string("    killed ") + point);
        throw Killed();
    }
}

void TrainingJob::on_success() {
    if (!agents.finished.contains(agents.last_resumed)) {
        return;
    }
    for (const Place& place : agents.finished) {
        for (const std::size_t host : hosts) {
            Files& files = disk_of(host)[place];
            if (!files.record.empty()) {
                files.finished_record = std::exchange(files.record, "");
            }
            files.parts.clear();
        }
    }
}

}  // namespace ddl::sim
