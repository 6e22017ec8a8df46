#include "run/output/log_files.hpp"

#include <sys/stat.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <system_error>
#include <utility>

#include "base/path_component.hpp"
#include "os/host.hpp"
#include "os/leftovers.hpp"

namespace ddl::run {
namespace {

constexpr int kNonceBytes = 8;

bool is_made_by_preloader(const std::string& directory) {
    return ::access((directory + "/preload").c_str(), F_OK) == 0 && os::restore_directory(directory).has_value();
}

}  // namespace

bool is_in_default_log_directory(const std::string& path) {
    return path.find("/" + os::default_log_directory_name() + "/") != std::string::npos;
}

std::string private_directory_path(const std::string& nonce) {
    const char* const base = std::getenv("TMPDIR");
    const std::string path =
        (base != nullptr && *base != '\0' ? std::string(base) : os::scratch_base()) + "/ddlaunch-" + nonce;
    std::error_code error;  // without a current directory the path stays as it is
    const std::filesystem::path absolute = std::filesystem::absolute(path, error);
    return error ? path : absolute.string();
}

Result<void> check_log_directory(const std::string& path) {
    std::error_code error = os::make_directories(path);
    if (!error && ::access(path.c_str(), W_OK | X_OK) != 0) {
        error.assign(errno, std::generic_category());
    }
    return error ? fail("--log-dir: cannot write into " + path + ": " + error.message() + "; name another directory")
                 : Result<void>();
}

LogFiles::LogFiles(std::string directory, std::string node_name)
    : directory_(std::move(directory)),
      node_name_(std::move(node_name)),
      private_directory_(private_directory_path(os::random_hex(kNonceBytes))) {
}

void LogFiles::remove_private_directory() {
    if (std::exchange(private_directory_made_, false)) {
        std::error_code ignored;  // a leftover in the temporary directory is nothing to end a job's report with
        std::filesystem::remove_all(private_directory_, ignored);
    }
}

std::string LogFiles::node_directory(const plan::RankPlace& place) const {
    return directory_ + "/" + path_component(place.job_id) + "/generation_" + std::to_string(place.generation) + "/" +
           path_component(std::to_string(place.group_rank) + "-" + node_name_);
}

std::string LogFiles::rank_directory(const plan::RankPlace& place) const {
    return node_directory(place) + "/" + std::to_string(place.local_rank);
}

Result<std::string> LogFiles::private_error_file(const plan::RankPlace& place) {
    const auto directory = private_directory();
    if (!directory) {
        return directory;
    }
    const std::string path =
        *directory + "/g" + std::to_string(place.generation) + "_r" + std::to_string(place.local_rank) + ".json";
    ::unlink(path.c_str());
    return path;
}

Result<std::string> LogFiles::private_directory() {
    if (!private_directory_made_) {
        if (!is_made_by_preloader(private_directory_) && ::mkdir(private_directory_.c_str(), 0700) != 0) {
            return fail("cannot make a directory for workers' error files (" + private_directory_ +
                        "): " + std::strerror(errno) + "; set TMPDIR to a writable one");
        }
        private_directory_made_ = true;
    } else if (const Result<bool> restored = os::restore_directory(private_directory_); !restored) {
        return fail("the directory for workers' error files was removed: " + restored.error().message);
    }
    return private_directory_;
}

}  // namespace ddl::run
