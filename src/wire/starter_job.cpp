#include "wire/starter_job.hpp"

#include "base/text.hpp"

namespace ddl::wire {

namespace {

constexpr std::string_view kName = "ddlaunch-job";
constexpr std::string_view kVersion = "1";
constexpr char kDirectory = 'd';
constexpr char kArgument = 'a';
constexpr char kVariable = 'e';
constexpr char kVariableToExpand = 'x';
constexpr std::string_view kFarewell =
    "\x1E"
    "ddlaunch-agent over";

void put(std::string& fields, char kind, const std::string& text) {
    fields += kind;
    fields += text;
    fields += '\0';
}

Result<void> take(StarterJob& job, char kind, std::string_view text) {
    switch (kind) {
        case kDirectory:
            job.directory = text;
            return {};
        case kArgument:
            job.arguments.emplace_back(text);
            return {};
        case kVariable:
        case kVariableToExpand:
            if (text.find('=') == std::string_view::npos || text.front() == '=') {
                return fail("the job description sent to this host has a variable without a name or value");
            }
            job.environment.emplace_back(text);
            return {};
        default:
            return fail("the job description sent to this host has a field of an unknown kind");
    }
}

// What follows kFarewell in its line: " CODE SETTLED LAST".
std::optional<Farewell> read_farewell(std::string_view line) {
    const std::vector<std::string_view> words = split(line, ' ');
    if (words.size() != 4 || !words[0].empty()) {
        return std::nullopt;
    }
    constexpr std::int64_t kMostCode = 255;
    const std::optional<std::int64_t> code = parse_integer(words[1]);
    const auto is_switch = [](std::string_view word) {
        return word == "0" || word == "1";
    };
    if (!code || *code < 0 || *code > kMostCode || !is_switch(words[2]) || !is_switch(words[3])) {
        return std::nullopt;
    }
    return Farewell{static_cast<int>(*code), words[2] == "1", words[3] == "1", ""};
}

}  // namespace

std::string encode_farewell(const Farewell& farewell) {
    return std::string(kFarewell) + " " + std::to_string(farewell.exit_code) + (farewell.settled ? " 1" : " 0") +
           (farewell.last ? " 1" : " 0") + "\n" + farewell.report;
}

std::optional<FoundFarewell> find_farewell(std::string_view output) {
    for (std::size_t at = output.find(kFarewell); at != std::string_view::npos; at = output.find(kFarewell, at + 1)) {
        const std::size_t end = output.find('\n', at);
        if (end == std::string_view::npos) {
            return std::nullopt;
        }
        const std::size_t behind = at + kFarewell.size();
        if (std::optional<Farewell> farewell = read_farewell(output.substr(behind, end - behind))) {
            farewell->report = output.substr(end + 1);
            return FoundFarewell{at, std::move(*farewell)};
        }
    }
    return std::nullopt;
}

std::string encode_starter_header(std::size_t size_of_fields) {
    return std::string(kName) + " " + std::string(kVersion) + " " + std::to_string(size_of_fields) + "\n";
}

std::string encode_starter_fields(const StarterJob& part) {
    std::string fields;
    if (!part.directory.empty()) {
        put(fields, kDirectory, part.directory);
    }
    for (const std::string& argument : part.arguments) {
        put(fields, kArgument, argument);
    }
    for (const std::string& variable : part.environment) {
        put(fields, variable.starts_with(kExpandMark) ? kVariableToExpand : kVariable, variable);
    }
    return fields;
}

std::string encode_starter_job(const StarterJob& job) {
    const std::string fields = encode_starter_fields(job);
    return encode_starter_header(fields.size()) + fields;
}

Result<std::size_t> starter_job_size(std::string_view line) {
    const std::vector<std::string_view> words = split(line, ' ');
    if (words.size() != 3 || words[0] != kName) {
        return fail("standard input holds no job description; --from-starter is internal to ddlaunch --hostfile");
    }
    if (words[1] != kVersion) {
        return fail("the ddlaunch that started this host uses protocol version " + std::string(words[1].substr(0, 16)) +
                    ", this ddlaunch version " + std::string(kVersion) + "; install the same ddlaunch on all hosts");
    }
    const std::optional<std::int64_t> size = parse_integer(words[2]);
    if (!size || *size < 0 || static_cast<std::size_t>(*size) > kMaxStarterJob) {
        return fail("the job description sent to this host has no size, or one above " +
                    std::to_string(kMaxStarterJob) + " bytes");
    }
    return static_cast<std::size_t>(*size);
}

Result<StarterJob> decode_starter_job(std::string_view fields) {
    StarterJob job;
    while (!fields.empty()) {
        const std::size_t end = fields.find('\0');
        if (end == std::string_view::npos || end == 0) {
            return fail("the job description sent to this host is cut off or damaged");
        }
        if (const Result<void> taken = take(job, fields.front(), fields.substr(1, end - 1)); !taken) {
            return unexpected(taken.error());
        }
        fields.remove_prefix(end + 1);
    }
    if (job.directory.empty()) {
        return fail("the job description sent to this host names no directory");
    }
    return job;
}

}  // namespace ddl::wire
