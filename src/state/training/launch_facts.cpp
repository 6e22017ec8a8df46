#include "state/training/launch_facts.hpp"

#include <dlfcn.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <ctime>
#include <filesystem>
#include <map>
#include <mutex>
#include <system_error>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "state/format/checksum.hpp"
#include "state/format/python_tokens.hpp"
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
    description.job_step = worker::text_of("SLURM_STEP_ID");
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
        wanted.push_back({path_in_argument(argument)});
    }
    std::erase_if(wanted, [](const SourceFile& file) { return file.module.empty() && !is_settings_file(file.path); });
    std::set<std::string> seen;
    for (const std::string& output : program.outputs) {
        seen.insert(path_in_record(output));
    }
    const FileTime start = start_of_process();
    std::vector<SourceFile> files;
    for (SourceFile& file : wanted) {
        file.path = path_in_record(file.path);
        if (seen.insert(file.path).second) {
            const bool is_unknown = is_saved_since(file.path, start) && !program.read_after_save.contains(file.path);
            files.push_back(is_unknown ? file : with_digests(file));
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

// Returns the files that the executable has opened for writing, or else for reading. The shim records them too.
std::vector<const char*> files_opened_by_executable(bool for_writing) {
    static const auto path_at =
        reinterpret_cast<const char* (*)(std::size_t, int*)>(::dlsym(RTLD_DEFAULT, "ddl_shim_file"));
    std::vector<const char*> paths;
    int is_written = 0;
    for (std::size_t index = 0; path_at != nullptr && path_at(index, &is_written) != nullptr; ++index) {
        if ((is_written != 0) == for_writing) {
            paths.push_back(path_at(index, &is_written));
        }
    }
    return paths;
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

// Returns the names under which an argument or a variable may quote the job's hosts. This host's name comes first.
std::vector<std::string> names_of_hosts(std::vector<std::string> hosts) {
    hosts.insert(hosts.begin(), name_of_host());
    for (const char* const variable : {"SLURM_JOB_NODELIST", "SLURM_STEP_NODELIST", "MASTER_ADDR"}) {
        hosts.push_back(worker::text_of(variable));
    }
    // The short name of an address such as 10.0.0.1 would be a mere number.
    for (std::size_t index = 0, count = hosts.size(); index < count; ++index) {
        if (const std::string label = hosts[index].substr(0, hosts[index].find('.')); !parse_integer(label)) {
            hosts.push_back(label);
        }
    }
    std::ranges::sort(hosts.begin() + 1, hosts.end(), std::greater(), &std::string::size);
    return hosts;
}

// A C or C++ program does not report its command, its file and its variables, as Python's package does.
void add_native_facts(ProgramFacts& program) {
    program.arguments = arguments_of_process();
    program.outputs = outputs_of_process();
    // A file that is newer than the process was made by the job. The records of trainings are read by this library,
    // which may be a part of the executable.
    for (const char* const path : files_opened_by_executable(false)) {
        if (is_newer_than_process(path)) {
            program.outputs.insert(path);
        } else if (!wire::training_in_name(std::filesystem::path(path).filename().native())) {
            program.files.push_back({path});
        }
    }
    program.variables = variables_read_by_executable();
    std::error_code error;
    if (const std::filesystem::path file = std::filesystem::read_symlink("/proc/self/exe", error); !error) {
        program.files.push_back({file.string(), "program"});
    }
}

Description describe_launch(const ProgramFacts& program, const std::string& identity,
                            const std::vector<std::string>& hosts) {
    std::vector<std::string> arguments = program.arguments;
    if (!arguments.empty() && ::access(arguments.front().c_str(), F_OK) == 0) {
        arguments.front() = path_in_record(arguments.front());
    }
    Description description{.named_by = identity.empty() ? NamedBy::kCommand : NamedBy::kIdentity,
                            .identity = identity,
                            .declared_name = worker::text_of("DDLAUNCH_NAME"),
                            .model = program.model,
                            .checkpoint = program.checkpoint,
                            .arguments = comparable_arguments(
                                arguments, {worker::text_of("WORLD_SIZE"), worker::text_of("GROUP_WORLD_SIZE")}),
                            .files = identity.empty() ? source_files(program, arguments) : std::vector<SourceFile>(),
                            .host = hosts.front()};
    for (const std::string& output : program.outputs) {
        add_output(description, path_in_record(output));
    }
    const std::string command = join(description.arguments, " ");
    std::ranges::copy_if(hosts, std::back_inserter(description.quoted_hosts),
                         [&command](const std::string& host) { return without_word(command, host) != command; });
    std::ranges::stable_sort(description.quoted_hosts, std::greater(), &std::string::size);
    add_scheduler_facts(description);
    return description;
}

// Returns the digest of the value that the variable had when the process started, or 0 if it had none. What the program
// has set since then is its own doing. The digests are cached, because computing one is slow.
std::uint64_t digest_of_variable(const std::vector<std::string>& hosts, const std::string& name) {
    static const std::string initial = '\0' + read_start_of_file("/proc/self/environ", kMaxSettingsBytes).value_or("");
    static std::map<std::string, std::uint64_t> digests;
    static std::mutex mutex;
    const std::size_t at = initial.find('\0' + name + '=');
    if (at == std::string::npos) {
        return 0;
    }
    const std::lock_guard guard(mutex);
    std::uint64_t& known = digests[name];
    known = known != 0 ? known : digest_of_value(name, &initial[at + name.size() + 2], hosts);
    return known;
}

}  // namespace

ProgramFacts with_native_facts(ProgramFacts program) {
    if (program.arguments.empty()) {
        add_native_facts(program);
    }
    return program;
}

std::vector<SourceFile> files_of_program(const ProgramFacts& program) {
    return source_files(program, {});
}

ChoiceRequest describe_call(const ProgramFacts& program, const CallFacts& call) {
    const auto is_read = [&program](const SchedulerVariables& scheduler) {
        return program.variables.contains(scheduler.array_task);
    };
    const std::vector<std::string> hosts = names_of_hosts(call.other_hosts);
    ChoiceRequest request{.description = describe_launch(program, call.identity, hosts),
                          .directory = call.directory,
                          .mode = parse_resume_mode(resume_flag_of_launch()),
                          .origin = {.seed = program.seed.value, .has_drawn = program.seed.has_drawn},
                          .has_loaded_checkpoint = program.has_loaded_checkpoint,
                          .is_byte_interface = program.is_byte_interface,
                          .continues_resumable = program.continues_resumable,
                          .reads_array_index = std::ranges::any_of(kSchedulerVariables, is_read),
                          .with_digests = with_digests,
                          .names_a_path = names_a_path,
                          .digest_of_variable = std::bind_front(digest_of_variable, hosts)};
    for (const std::string& name : program.variables) {
        if (may_be_setting(name)) {
            request.origin.variables.push_back({name, request.digest_of_variable(name)});
        }
    }
    request.profile = profile_of_call(program, request, call);
    return request;
}

Profile profile_of_call(const ProgramFacts& program, const ChoiceRequest& request, const CallFacts& call) {
    Profile profile{.opening = program.opening,
                    .folder_digest = checksum_of(program.folder_name.empty() ? call.directory : program.folder_name),
                    .command_digest = digest_of_command(request.description),
                    .world_size = static_cast<std::uint64_t>(call.world_size),
                    .keeps_seed = true};
    // A wrapper script may pass each of its commands other variables in place of other arguments.
    std::string variables = "variables";
    for (const Variable& variable : request.origin.variables) {
        variables += variable.value_digest != 0 ? variable.name + std::to_string(variable.value_digest) : "";
    }
    profile.variables_digest = call.has_outlived_round || program.is_byte_interface ? 0 : checksum_of(variables);
    if (call.has_outlived_round || program.has_loaded_checkpoint) {
        const OpeningState& state = program.opening;
        profile.opening = {
            .shapes = state.shapes, .optimizer = state.optimizer, .data = state.data, .length = state.length};
    }
    return profile;
}

std::string name_of_host() {
    std::array<char, 256> host{};
    ::gethostname(host.data(), host.size() - 1);
    return host.data();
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

SourceFile with_digests(SourceFile file) {
    const os::Fd opened(::open(file.path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    const bool is_python = file.path.ends_with(".py");
    Checksum checksum;
    std::string source;
    std::string piece(kChunkBytes, '\0');
    ssize_t count = 0;
    while ((count = ::read(opened.get(), piece.data(), piece.size())) > 0) {
        const std::string_view bytes(piece.data(), static_cast<std::size_t>(count));
        checksum.add(bytes);
        source += is_python ? bytes : "";
    }
    file.digest = count == 0 ? std::to_string(checksum.value()) : "";
    file.tokens = count == 0 && is_python ? std::to_string(checksum_of(python_tokens(source))) : "";
    return file;
}

std::size_t count_written_files() {
    return files_opened_by_executable(true).size();
}

std::set<std::string> outputs_of_process() {
    const std::vector<const char*> written = files_opened_by_executable(true);
    std::set<std::string> outputs(written.begin(), written.end());
    for (const std::string& argument : arguments_of_process()) {
        if (names_a_path(argument) && is_open_for_writing(path_in_argument(argument))) {
            outputs.insert(path_in_argument(argument));
        }
    }
    return outputs;
}

}  // namespace ddl::state
