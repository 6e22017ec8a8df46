#include "state/training/launch_facts.hpp"

#include <dlfcn.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <mutex>
#include <system_error>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "state/format/checksum.hpp"
#include "state/io/io.hpp"
#include "state/training/arguments.hpp"
#include "wire/snapshot_name.hpp"
#include "worker/world_variables.hpp"

namespace ddl::state {
namespace {

using FileTime = std::chrono::nanoseconds;  // the time since 1970

constexpr std::size_t kMaxSettingsBytes = std::size_t{1} << 20U;

struct SchedulerVariables {
    const char* job;
    const char* array_task;
    // The name of the variable that counts the job's requeues, or null if the scheduler has no such variable.
    const char* requeues;
    // The lowest index of an array task. If the task variable is lower or is not a number, the job is not in an array.
    std::int64_t first_task;
};
constexpr std::array<SchedulerVariables, 6> kSchedulerVariables{{
    {"SLURM_JOB_ID", "SLURM_ARRAY_TASK_ID", "SLURM_RESTART_COUNT", 0},
    {"PBS_JOBID", "PBS_ARRAY_INDEX", nullptr, 0},
    {"PBS_JOBID", "PBS_ARRAYID", nullptr, 0},
    {"LSB_JOBID", "LSB_JOBINDEX", nullptr, 1},
    {"JOB_ID", "SGE_TASK_ID", nullptr, 1},
    {"AWS_BATCH_JOB_ID", "AWS_BATCH_JOB_ARRAY_INDEX", "AWS_BATCH_JOB_ATTEMPT", 0},
}};

void add_scheduler_facts(Description& description) {
    for (const SchedulerVariables& scheduler : kSchedulerVariables) {
        const bool is_in_array =
            parse_integer(worker::text_of(scheduler.array_task)).value_or(-1) >= scheduler.first_task;
        if (is_in_array || (scheduler.requeues != nullptr && worker::variable(scheduler.job))) {
            const std::string requeues = scheduler.requeues != nullptr ? worker::text_of(scheduler.requeues) : "";
            description.job = worker::text_of(scheduler.job);
            description.array_task = is_in_array ? worker::text_of(scheduler.array_task) : "";
            description.requeues = static_cast<std::uint64_t>(parse_integer(requeues).value_or(0));
            return;
        }
        if (description.job.empty()) {
            description.job = worker::text_of(scheduler.job);
        }
    }
}

// Returns the path that an argument names, such as config.yaml in "config.yaml", "--config=config.yaml" or
// "@config.yaml".
std::string path_in_argument(const std::string& argument) {
    if (::access(argument.c_str(), F_OK) == 0) {
        return argument;
    }
    const std::string value = argument.substr(argument.find('=') + 1);
    return value.starts_with('@') ? value.substr(1) : value;
}

std::vector<std::string> arguments_of_process() {
    const std::string text = read_start_of_file("/proc/self/cmdline", kMaxSettingsBytes).value_or("");
    const std::vector<std::string_view> arguments = split(text, '\0');
    // Each argument ends with a null byte, so the last piece of the split is empty and is dropped.
    return {arguments.begin(), arguments.end() - 1};
}

// Whether the path names a text file of at most 1 MiB. Checkpoints and large data files do not count as settings.
bool is_settings_file(const std::string& path) {
    std::error_code ignored;
    // Only regular files are read, because reading from a pipe would consume the program's input.
    if (!std::filesystem::is_regular_file(path, ignored)) {
        return false;
    }
    const Result<std::string> text = read_start_of_file(path, kMaxSettingsBytes + 1);
    const bool is_utf16 = text && (text->starts_with("\xff\xfe") || text->starts_with("\xfe\xff"));
    return text && text->size() <= kMaxSettingsBytes && (is_utf16 || text->find('\0') == std::string::npos);
}

FileTime file_time_of(const timespec& time) {
    return std::chrono::seconds(time.tv_sec) + FileTime(time.tv_nsec);
}

FileTime read_clock(clockid_t clock) {
    timespec time{};
    ::clock_gettime(clock, &time);
    return file_time_of(time);
}

// Returns the time at which this process started, or the present time if that is unknown. Field 22 of /proc/self/stat
// holds the start time in clock ticks since boot.
FileTime start_of_process() {
    constexpr std::size_t kStartAfterName = 19;
    const std::string status = read_start_of_file("/proc/self/stat", kMaxSettingsBytes).value_or("");
    const auto values = split(trim(std::string_view(status).substr(status.rfind(')') + 1)), ' ');
    const auto ticks = values.size() > kStartAfterName ? parse_integer(values[kStartAfterName]) : std::nullopt;
    const FileTime tick = FileTime(std::chrono::seconds(1)) / ::sysconf(_SC_CLK_TCK);
    const FileTime age = ticks ? read_clock(CLOCK_BOOTTIME) - tick * (*ticks + 1) : FileTime();
    return read_clock(CLOCK_REALTIME) - age;
}

// Whether the file was modified after `start`. The process may have read such a file before the modification, so its
// present content may not be what the training uses.
bool is_saved_since(const std::string& path, FileTime start) {
    struct stat facts {};
    return ::stat(path.c_str(), &facts) == 0 && file_time_of(facts.st_mtim) > start &&
           file_time_of(facts.st_mtim) <= read_clock(CLOCK_REALTIME);
}

std::vector<SourceFile> source_files(const ProgramFacts& program, const std::vector<std::string>& arguments) {
    std::vector<SourceFile> wanted = program.files;
    for (const std::string& argument : arguments) {
        if (const std::string path = path_in_argument(argument); is_settings_file(path)) {
            wanted.push_back({path});
        }
    }
    std::set<std::string> seen;
    for (const std::string& output : program.outputs) {
        seen.insert(path_in_record(output));
    }
    const FileTime start = start_of_process();
    std::vector<SourceFile> files;
    for (SourceFile& file : wanted) {
        file.path = path_in_record(file.path);
        if (seen.insert(file.path).second) {
            file.digest = is_saved_since(file.path, start) ? "" : digest_of_file(file.path);
            files.push_back(std::move(file));
        }
    }
    return files;
}

// Returns the names of the environment variables that the executable has read. The preloaded shim library records them
// (src/modules/shim_variables.cpp), so the set is empty without the shim.
std::set<std::string> variables_read_by_executable() {
    const auto name_at = reinterpret_cast<const char* (*)(std::size_t)>(::dlsym(RTLD_DEFAULT, "ddl_shim_variable"));
    std::set<std::string> names;
    for (std::size_t index = 0; name_at != nullptr && name_at(index) != nullptr; ++index) {
        names.insert(name_at(index));
    }
    return names;
}

// Returns whether this process has `path` open for writing. The permission bits of a link in /proc/self/fd show the
// mode in which the file was opened.
bool is_open_for_writing(const std::filesystem::path& path) {
    std::error_code error;
    for (std::filesystem::directory_iterator link("/proc/self/fd", error), end; link != end; link.increment(error)) {
        const bool writes = (link->symlink_status(error).permissions() & std::filesystem::perms::owner_write) !=
                            std::filesystem::perms::none;
        if (writes && std::filesystem::equivalent(link->path(), path, error)) {
            return true;
        }
    }
    return false;
}

bool names_a_path(const std::string& argument) {
    return ::access(path_in_argument(argument).c_str(), F_OK) == 0;
}

std::string name_of_host() {
    std::array<char, 256> host{};
    ::gethostname(host.data(), host.size() - 1);
    return host.data();
}

// A C or C++ program does not report its command, its file and its variables, as Python's package does.
void add_native_facts(ProgramFacts& program) {
    program.arguments = arguments_of_process();
    program.outputs = outputs_named_by_arguments();
    program.variables = variables_read_by_executable();
    std::error_code error;
    if (const std::filesystem::path file = std::filesystem::read_symlink("/proc/self/exe", error); !error) {
        program.files.push_back({file.string(), "program"});
    }
}

Description describe_launch(const ProgramFacts& program, const std::string& identity) {
    std::vector<std::string> arguments = program.arguments;
    if (!arguments.empty() && ::access(arguments.front().c_str(), F_OK) == 0) {
        arguments.front() = path_in_record(arguments.front());
    }
    Description description{.named_by = identity.empty() ? NamedBy::kCommand : NamedBy::kIdentity,
                            .identity = identity,
                            .model = program.model,
                            .checkpoint = program.checkpoint,
                            .arguments = comparable_arguments(
                                arguments, {worker::text_of("WORLD_SIZE"), worker::text_of("GROUP_WORLD_SIZE")}),
                            .files = identity.empty() ? source_files(program, arguments) : std::vector<SourceFile>(),
                            .host = name_of_host()};
    add_scheduler_facts(description);
    return description;
}

// Programs may remove or change an environment variable after reading it, so this prefers the value that the variable
// had when the process started. The digests are cached, because computing one is slow.
std::uint64_t digest_of_variable(const std::string& name) {
    static const std::string initial = '\0' + read_start_of_file("/proc/self/environ", kMaxSettingsBytes).value_or("");
    static std::map<std::string, std::uint64_t> digests;
    static std::mutex mutex;
    const char* value = std::getenv(name.c_str());
    if (const std::size_t at = initial.find('\0' + name + '='); at != std::string::npos) {
        value = &initial[at + name.size() + 2];
    }
    if (value == nullptr) {
        return 0;
    }
    const std::lock_guard guard(mutex);
    std::uint64_t& known = digests[concat({name, "=", value})];
    known = known != 0 ? known : digest_of_value(name, value, name_of_host());
    return known;
}

Origin origin_of_call(const ProgramFacts& program) {
    std::string state = program.fresh_state;
    for (const auto& [trait, text] : program.traits) {
        state += trait == Trait::kDirectory || trait >= Trait::kSeed ? "" : text;
    }
    Origin origin{.fresh_state = checksum_of(state), .seed = program.seed.value, .has_drawn = program.seed.has_drawn};
    for (const std::string& name : program.variables) {
        if (may_be_setting(name)) {
            origin.variables.push_back({name, digest_of_variable(name)});
        }
    }
    return origin;
}

}  // namespace

std::vector<SourceFile> files_of_program(ProgramFacts program) {
    if (program.arguments.empty()) {
        add_native_facts(program);
    }
    return source_files(program, program.arguments);
}

ChoiceRequest describe_call(ProgramFacts program, const std::string& identity, const std::string& directory,
                            int world_size) {
    if (program.arguments.empty()) {
        add_native_facts(program);
    }
    const auto is_read = [&program](const SchedulerVariables& scheduler) {
        return program.variables.contains(scheduler.array_task);
    };
    ChoiceRequest request{.description = describe_launch(program, identity),
                          .directory = directory,
                          .mode = parse_resume_mode(resume_flag_of_launch()),
                          .origin = origin_of_call(program),
                          .is_byte_interface = program.is_byte_interface,
                          .continues_resumable = program.continues_resumable,
                          .reads_array_index = std::ranges::any_of(kSchedulerVariables, is_read),
                          .digest_of = digest_of_file,
                          .names_a_path = names_a_path,
                          .digest_of_variable = digest_of_variable};
    request.call = opening_call(program, request, world_size);
    return request;
}

OpeningCall opening_call(const ProgramFacts& program, const ChoiceRequest& request, int world_size) {
    std::map<Trait, std::string> texts = program.traits;
    const std::string site = texts[Trait::kSite];
    // A wrapper script may pass each of its commands other variables in place of other arguments.
    for (const Variable& variable : request.origin.variables) {
        const bool counts = variable.value_digest != 0 && !request.is_byte_interface;
        texts[Trait::kSite] += counts ? variable.name + std::to_string(variable.value_digest) : "";
    }
    texts[Trait::kShapes] += program.model;
    const std::string command = command_text(without_resume_switch(request.description.arguments));
    texts[Trait::kArguments] = without_timestamps(without_host(command, request.description.host));
    texts.try_emplace(Trait::kDirectory, request.directory);
    texts[Trait::kDirectory] = without_timestamps(texts[Trait::kDirectory]);
    OpeningCall call{.profile = {std::vector<std::uint64_t>(kTraitCount), static_cast<std::uint64_t>(world_size)},
                     .site = site.starts_with("site=once")   ? CallSite::kOnce
                             : site.starts_with("site=loop") ? CallSite::kInLoop
                                                             : CallSite::kUnknown,
                     .has_identity = !request.description.identity.empty(),
                     .has_loaded_checkpoint = program.has_loaded_checkpoint};
    for (const auto& [trait, text] : texts) {
        call.profile.traits[static_cast<std::size_t>(trait)] = checksum_of(text);
    }
    return call;
}

// The value needs no validation here, because the launcher has checked it.
std::string resume_flag_of_launch() {
    const std::string value = worker::text_of("DDLAUNCH_RESUME");
    return value.empty() ? "auto" : value;
}

ResumeMode parse_resume_mode(std::string_view value) {
    std::string_view rest = value;
    if (std::uint64_t step = 0; wire::take_field(rest, "", step)) {
        return {ResumeMode::Kind::kStep, step};
    }
    if (value == "never") {
        return {ResumeMode::Kind::kNever};
    }
    return {value == "latest" ? ResumeMode::Kind::kLatest : ResumeMode::Kind::kAuto};
}

bool is_launch_strict() {
    return worker::text_of("DDLAUNCH_STRICT") == "1";
}

std::string path_in_record(const std::string& path) {
    std::error_code ignored;
    const std::filesystem::path whole = std::filesystem::absolute(path, ignored).lexically_normal();
    const std::string relative = whole.lexically_relative(std::filesystem::current_path(ignored));
    return relative.empty() || relative.starts_with("..") ? whole.string() : relative;
}

bool is_newer_than_process(const std::string& path) {
    return is_saved_since(path, start_of_process());
}

std::string digest_of_file(const std::string& path) {
    const os::Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    Checksum checksum;
    std::string piece(kChunkBytes, '\0');
    ssize_t count = 0;
    while ((count = ::read(file.get(), piece.data(), piece.size())) > 0) {
        checksum.add({piece.data(), static_cast<std::size_t>(count)});
    }
    return count == 0 ? std::to_string(checksum.value()) : "";
}

std::set<std::string> outputs_named_by_arguments() {
    std::set<std::string> outputs;
    for (const std::string& argument : arguments_of_process()) {
        if (names_a_path(argument) && is_open_for_writing(path_in_argument(argument))) {
            outputs.insert(path_in_argument(argument));
        }
    }
    return outputs;
}

}  // namespace ddl::state
