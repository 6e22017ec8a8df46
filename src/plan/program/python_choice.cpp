#include "plan/program/python_choice.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "plan/program/program_check.hpp"
#include "plan/shell_words.hpp"

namespace ddl::plan {

namespace {

constexpr char kVirtualEnv[] = "VIRTUAL_ENV";

// Our own, not the workers'.
std::string_view path_of(const HostFacts& host) {
    return lookup(host.environment, "PATH").value;
}

std::string folder_of(const std::string& file) {
    const std::size_t slash = file.rfind('/');
    return slash == 0 ? "/" : file.substr(0, slash == std::string::npos ? 0 : slash);
}

// The folder that the launcher was called from, not that of the file behind a link: a link in a virtual environment
// means that environment's Python.
std::string own_folder(const HostFacts& host) {
    const bool bare = host.invoked_as.find('/') == std::string::npos;
    const std::string file = bare && !host.invoked_as.empty() ? find_in_path(host, path_of(host), host.invoked_as) : "";
    return folder_of(bare ? file : host.invoked_as);
}

std::string python_in(const HostFacts& host, const std::string& folder) {
    for (const char* name : {"/python3", "/python"}) {
        if (std::string file = folder + name; is_program(host, file)) {
            return file;
        }
    }
    return {};
}

// Folder by folder: an environment may call its Python by one name only.
std::string first_python_in_path(const HostFacts& host) {
    for (const std::string_view folder : folders_of_path(path_of(host))) {
        if (std::string file = python_in(host, std::string(folder)); !file.empty()) {
            return file;
        }
    }
    return {};
}

bool is_in_path(const HostFacts& host, const std::string& folder) {
    const std::vector<std::string_view> folders = folders_of_path(path_of(host));
    return std::find(folders.begin(), folders.end(), folder) != folders.end();
}

bool is_environment(const HostFacts& host, const std::string& folder) {
    return host.probe(folder + "/../pyvenv.cfg").exists || host.probe(folder + "/../conda-meta").exists;
}

std::string folder_of_active_environment(const HostFacts& host) {
    std::string folder(lookup(host.environment, kVirtualEnv).value);
    folder.erase(folder.find_last_not_of('/') + 1);
    return folder.empty() ? "" : folder + "/bin";
}

Python named_by(const HostFacts& host, std::string name, std::string source) {
    std::string found = name.find('/') == std::string::npos ? find_in_path(host, path_of(host), name) : "";
    if (found.empty() && name == "python") {  // some distributions have only the other name
        found = find_in_path(host, path_of(host), "python3");
    }
    return {found.empty() ? std::move(name) : std::move(found), std::move(source)};
}

}  // namespace

std::optional<Python> find_python(const Asked& asked, const HostFacts& host) {
    if (!asked.text(Flag::kPython).empty()) {
        return named_by(host, asked.text(Flag::kPython), asked.origin(Flag::kPython));
    }
    if (const Lookup given = lookup(host.environment, kPythonVariable); !given.value.empty()) {
        return Python{std::string(given.value), kPythonVariable};
    }
    const std::string folder = own_folder(host);
    const std::string beside = folder.empty() ? "" : python_in(host, folder);
    if (!beside.empty() && (is_environment(host, folder) || !is_in_path(host, folder))) {
        return Python{beside, "next to " + host.invoked_as};
    }
    const std::string first = first_python_in_path(host);
    if (first.empty()) {
        return std::nullopt;
    }
    return Python{first, folder_of(first) == folder_of_active_environment(host) ? kVirtualEnv : "PATH"};
}

std::string note_of_idle_environment(const Program& program, const HostFacts& host) {
    const std::string folder = folder_of_active_environment(host);
    if (host.is_another || folder.empty() || program.python_source != "PATH") {
        return "";
    }
    const std::string idle = python_in(host, folder);
    // What stands in for every Python, as pyenv's, goes by VIRTUAL_ENV itself.
    const bool stand_in = folder_of(program.argv.front()).ends_with("/shims");
    return idle.empty() || stand_in
               ? ""
               : std::string(kVirtualEnv) + " has no effect: " + program.argv.front() +
                     " comes first in PATH; to use the virtual environment, try --python " + shell_word(idle);
}

}  // namespace ddl::plan
