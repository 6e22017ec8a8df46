// --events FILE: one JSON line per event with its time, for tests, benchmarks and operators.
//
// Owned by run::Driver. Several agents may append to one file: each line is written whole. Once the job runs, the file
// process writes them: a disk that is full or hangs loses events, with a mark in the file, never the job.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "base/log_level.hpp"
#include "base/result.hpp"
#include "os/fd.hpp"
#include "run/output/file_process.hpp"
#include "wire/job_status.hpp"

namespace ddl::run {

class EventLog {
public:
    EventLog() = default;  // writes nothing
    // Appends. `node`: the value of that field; empty: the host's name.
    [[nodiscard]] static Result<EventLog> open(const std::string& path, std::string node = {});

    // From now on nothing here waits for the disk. `files` must outlive this, or close().
    void write_through(FileProcess& files);
    void close() {
        sink_.reset();
    }

    // Whatever comes now belongs to that round.
    void begin_round(std::uint64_t generation, int round) {
        generation_ = generation;
        round_ = round;
    }

    // {"event": …, "time": ISO 8601, "t_ns": CLOCK_BOOTTIME, "level": …, "node": …, "generation": …, its members…},
    // written whole. Before the first round there is no generation.
    void write(wire::JobEvent event, LogLevel level = LogLevel::kInfo);

    // From now on write() gives its lines, without their ends, to `taker`. An empty one: to the file again.
    void divert(std::function<void(const std::string&)> taker) {
        taker_ = std::move(taker);
    }
    void write_line(const std::string& line);

private:
    std::function<void(const std::string&)> taker_;
    os::Fd file_;  // until write_through()
    std::string path_;
    std::unique_ptr<ByteSink> sink_;
    std::string node_;
    std::uint64_t generation_ = 0;
    int round_ = 0;
    bool has_named_release_ = false;  // the first event does
};

}  // namespace ddl::run
