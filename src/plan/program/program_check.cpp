#include "plan/program/program_check.hpp"

#include "base/text.hpp"
#include "plan/quoted.hpp"

namespace ddl::plan {

namespace {

constexpr std::string_view kBlanks = " \t";
constexpr char kWindows[] = "its first line ends with a carriage return, as on Windows; try: sed -i 's/\\r$//'";

// Numbers of the ELF format.
constexpr std::size_t kTypeAt = 16;
constexpr std::size_t kMachineAt = 18;
constexpr unsigned kExecutable = 2;
constexpr unsigned kShared = 3;  // and what is loaded anywhere
#if defined(__x86_64__)
constexpr unsigned kOwnMachine = 62;
#elif defined(__aarch64__)
constexpr unsigned kOwnMachine = 183;
#else
constexpr unsigned kOwnMachine = 0;  // not known
#endif

unsigned number_at(std::string_view bytes, std::size_t at) {
    return static_cast<unsigned char>(bytes[at]) | static_cast<unsigned>(static_cast<unsigned char>(bytes[at + 1]))
                                                       << 8;
}

std::string flaw_of_binary(std::string_view bytes) {
    if (bytes.size() < kMachineAt + 2) {
        return "is truncated";
    }
    const unsigned type = number_at(bytes, kTypeAt);
    if (type != kExecutable && type != kShared) {
        return "is an object file or a core dump, not a program";
    }
    const bool foreign = kOwnMachine != 0 && number_at(bytes, kMachineAt) != kOwnMachine;
    return foreign ? "was built for another CPU architecture" : "";
}

// What follows #!, as the kernel reads it: an interpreter and at most one argument, blanks in it included.
struct FirstLine {
    std::string interpreter;
    std::string argument;
    bool whole = false;  // else the rest is beyond what was read
};

FirstLine read_first_line(std::string_view bytes) {
    const std::size_t end = bytes.find('\n');
    const std::string_view line = trim(bytes.substr(2, end == std::string_view::npos ? end : end - 2));
    const std::size_t blank = line.find_first_of(kBlanks);
    FirstLine first{std::string(line.substr(0, blank)), "", end != std::string_view::npos};
    if (blank != std::string_view::npos) {
        first.argument = trim(line.substr(blank));
    }
    return first;
}

// A carriage return before the newline belongs to the last word for the kernel; trim() has taken it away.
bool ends_as_on_windows(std::string_view bytes) {
    const std::size_t end = bytes.find('\n');
    return end != std::string_view::npos && end > 0 && bytes[end - 1] == '\r';
}

std::string flaw_of_script(const HostFacts& host, std::string_view bytes) {
    const FirstLine first = read_first_line(bytes);
    if (!first.whole) {
        return "";
    }
    if (ends_as_on_windows(bytes)) {
        return kWindows;
    }
    if (first.interpreter.empty()) {
        return "names no interpreter after #!";
    }
    if (is_program(host, first.interpreter)) {
        return "";
    }
    return "its first line names " + quoted(first.interpreter) +
           (host.probe(first.interpreter).exists
                ? ", which is not executable"
                : ", which does not exist here; correct the line, or install that interpreter");
}

// `#!/usr/bin/env python3`: env itself is there, so the kernel has no objection. What follows is one word for env,
// blanks included.
std::string flaw_for_env(const HostFacts& host, std::string_view bytes, std::string_view path) {
    const FirstLine first = read_first_line(bytes);
    const std::string& program = first.argument;
    const bool plain = !program.empty() && program.front() != '-' && program.find_first_of("=/") == std::string::npos;
    if (!first.whole || !first.interpreter.ends_with("/env") || !plain) {
        return "";
    }
    if (ends_as_on_windows(bytes)) {
        return kWindows;
    }
    if (!find_in_path(host, path, program).empty()) {
        return "";
    }
    const bool has_arguments = program.find_first_of(kBlanks) != std::string::npos;
    return "its first line asks for " + quoted(program) + ", which is not in PATH; " +
           (has_arguments ? "to pass arguments in that line, use env -S"
                          : "correct the line, or install that interpreter");
}

}  // namespace

bool is_elf(std::string_view bytes) {
    return bytes.starts_with("\177ELF");
}

bool is_program(const HostFacts& host, const std::string& path) {
    const FileFacts facts = host.probe(path);
    return facts.exists && !facts.is_directory && facts.executable;
}

std::vector<std::string_view> folders_of_path(std::string_view path) {
    constexpr std::string_view kUsual = "/usr/local/bin:/usr/bin:/bin";  // as os/process has it
    std::vector<std::string_view> folders = split(path.empty() ? kUsual : path, ':');
    for (std::string_view& folder : folders) {
        while (folder.size() > 1 && folder.back() == '/') {
            folder.remove_suffix(1);
        }
        folder = folder.empty() ? "." : folder;
    }
    return folders;
}

std::string find_in_path(const HostFacts& host, std::string_view folders, std::string_view name) {
    for (const std::string_view folder : folders_of_path(folders)) {
        std::string file = std::string(folder) + "/" + std::string(name);
        if (is_program(host, file)) {
            return file;
        }
    }
    return {};
}

std::string why_not_executable(const HostFacts& host, const std::string& file, const FileFacts& facts,
                               std::string_view path) {
    if (host.is_another) {
        return "";
    }
    const std::string_view bytes = facts.first_bytes;
    const bool script = bytes.starts_with("#!");
    std::string flaw;
    if (script) {
        flaw = flaw_of_script(host, bytes);
    } else if (is_elf(bytes)) {
        flaw = flaw_of_binary(bytes);
    } else {
        flaw = "is neither a binary nor a script that starts with #!; for a Python script, remove --no-python";
    }
    if (!flaw.empty() && host.refuses_to_execute(file)) {
        return flaw;
    }
    return script ? flaw_for_env(host, bytes, path) : "";
}

std::string why_no_package(const HostFacts& host, const std::string& folder) {
    for (const char* name : {"/__main__.py", "/__main__.pyc", "/__main__"}) {
        if (host.probe(folder + name).exists) {
            return "";
        }
    }
    return "is a directory without __main__.py; give the path of the script";
}

}  // namespace ddl::plan
