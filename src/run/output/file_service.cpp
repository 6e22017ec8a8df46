#include "run/output/file_service.hpp"

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <cstring>
#include <filesystem>
#include <list>
#include <map>
#include <mutex>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "base/text.hpp"
#include "os/leftovers.hpp"
#include "os/unix_socket.hpp"
#include "run/output/file_copy.hpp"
#include "run/output/file_message.hpp"
#include "run/output/old_rounds.hpp"
#include "run/output/result_file.hpp"
#include "run/workers/worker_files.hpp"

namespace ddl::run {
namespace {

using Kind = FileMessage::Kind;

constexpr auto kLastPatience = std::chrono::seconds(5);

class Service {
public:
    Service(os::Fd agent, std::atomic<std::uint64_t>& progress) : agent_(std::move(agent)), progress_(progress) {
    }

    void run() {
        while (receive_one()) {
        }
        wait_for_the_rest();
    }

private:
    using Request = std::list<FileMessage>::const_iterator;

    // False when the agent is gone.
    bool receive_one() {
        pollfd ready{agent_.get(), POLLIN, 0};
        ::poll(&ready, 1, -1);
        os::Fd passed;
        const ssize_t count = os::receive(agent_.get(), buffer_.data(), buffer_.size(), passed);
        if (count <= 0) {
            return count < 0 && (errno == EAGAIN || errno == EINTR);
        }
        std::optional<FileMessage> message = decode_file_message({buffer_.data(), static_cast<std::size_t>(count)});
        if (message && message->kind == Kind::kHandle) {
            handles_[message->number] = std::move(passed);
        } else if (message) {
            begin(std::move(*message), std::move(passed));
        }
        return true;
    }

    void begin(FileMessage message, os::Fd passed) {
        os::Fd handle;
        if (const auto found = handles_.find(message.number); found != handles_.end()) {
            handle = std::move(found->second);
            handles_.erase(found);
        }
        const std::uint32_t number = message.number;
        const auto request = add_running(std::move(message));
        try {
            std::thread([this, request, passed = std::move(passed), handle = std::move(handle)]() mutable {
                if (request->kind == Kind::kRemove) {
                    wait_for_earlier_writers(request);
                } else if (request->kind == Kind::kReplace) {
                    wait_for_earlier_version(request);
                }
                perform(*request, std::move(passed), std::move(handle));
                remove_running(request);
            }).detach();
        } catch (const std::system_error& error) {
            remove_running(request);
            say({Kind::kDone, number, {error.what()}});
        }
    }

    void perform(const FileMessage& request, os::Fd passed, os::Fd handle) {
        const std::uint32_t number = request.number;
        switch (request.kind) {
            case Kind::kCopy:
                say({Kind::kDone, number, {copy(request, std::move(passed), std::move(handle))}});
                break;
            case Kind::kReplace:
                say({Kind::kDone, number, {replace(request, passed)}});
                break;
            case Kind::kPrepare:
                say({Kind::kAnswer, number, {prepare(request.words)}});
                break;
            case Kind::kOpen:
                open_for_workers(request);
                break;
            case Kind::kLook:
                say({Kind::kAnswer, number, words_of(read_worker_files(worker_files_from(request.words)))});
                break;
            case Kind::kRemove:
                os::remove_private_directory(request.words.at(0));
                ::rmdir(request.words.at(1).c_str());
                say({Kind::kDone, number, {""}});
                break;
            case Kind::kRemoveEarlier:
                remove_earlier_rounds(request.words.at(0),
                                      static_cast<std::size_t>(parse_integer(request.words.at(1)).value_or(0)));
                say({Kind::kDone, number, {""}});
                break;
            default:
                break;
        }
    }

    // The errno of what could not be written in the end, as text; "" if all was.
    std::string copy(const FileMessage& request, os::Fd pipe, os::Fd handle) {
        if (handle) {  // opened so that nobody had to wait for a pipe's reader; here one can wait
            ::fcntl(handle.get(), F_SETFL, ::fcntl(handle.get(), F_GETFL) & ~O_NONBLOCK);
        }
        const std::uint32_t number = request.number;
        FileCopy copy;
        copy.pipe = std::move(pipe);
        copy.file = std::move(handle);
        copy.path = request.words.at(0);
        copy.style = request.words.at(1) == "json" ? MarkStyle::kJson : MarkStyle::kText;
        copy.trouble = [this, number](int error, const std::string& free_bytes) {
            say({Kind::kTrouble, number, {std::to_string(error), free_bytes}});
        };
        copy.goes_on = [this, number](std::uint64_t missing) {
            say({Kind::kGoesOn, number, {std::to_string(missing)}});
        };
        copy.progress = [this] {
            progress_.fetch_add(1, std::memory_order_relaxed);
        };
        const int error = copy_to_file(std::move(copy));
        return error == 0 ? "" : std::strerror(error);
    }

    static std::string replace(const FileMessage& request, const os::Fd& pipe) {
        FileText file{request.words.at(0), request.words.at(1), "", std::nullopt, request.words.at(4)};
        if (const auto size = parse_integer(request.words.at(2))) {
            file.if_still = FileState{*size, parse_integer(request.words.at(3)).value_or(0)};
        }
        std::array<char, 4096> piece;
        for (ssize_t count = 1; count != 0;) {
            count = ::read(pipe.get(), piece.data(), piece.size());
            file.text.append(piece.data(), static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
        }
        const Result<void> written = replace_file(file);
        return written ? "" : written.error().message;
    }

    static std::string prepare(const std::vector<std::string>& folders_and_files) {
        for (std::size_t i = 0; i + 1 < folders_and_files.size(); i += 2) {
            if (const std::error_code error = os::make_directories(folders_and_files[i])) {
                return "cannot make the log directory " + folders_and_files[i] + ": " + error.message();
            }
            ::unlink(folders_and_files[i + 1].c_str());
        }
        return "";
    }

    void open_for_workers(const FileMessage& request) {
        std::uint32_t number = request.number;
        for (const std::string& path : request.words) {
            os::Fd file;
            struct stat info {};
            const int error = open_log(path, file);
            if (error != 0 || ::fstat(file.get(), &info) != 0) {
                say({Kind::kAnswer, number++, {"cannot open " + path + ": " + std::strerror(error)}});
            } else {
                say({Kind::kAnswer, number++, {"", std::to_string(info.st_size)}}, file.get());
            }
        }
    }

    // From any thread. Blocks while the agent is busy.
    void say(const FileMessage& message, int passed = -1) {
        static_cast<void>(os::send_whole(agent_.get(), encode(message), passed));
    }

    Request add_running(FileMessage message) {
        const std::lock_guard lock(mutex_);
        return running_.insert(running_.end(), std::move(message));
    }

    void remove_running(Request request) {
        const std::lock_guard lock(mutex_);
        running_.erase(request);
        changed_.notify_all();
    }

    // Or one whose thread starts late would make the folder again.
    void wait_for_earlier_writers(Request removal) {
        const auto is_inside = [folder = removal->words.at(0) + "/"](const std::string& path) {
            return path.starts_with(folder);
        };
        const auto writes_inside = [&is_inside](const FileMessage& request) {
            return std::any_of(request.words.begin(), request.words.end(), is_inside);
        };
        std::unique_lock lock(mutex_);
        changed_.wait(lock, [&] { return std::none_of(running_.cbegin(), removal, writes_inside); });
    }

    void wait_for_earlier_version(Request replacement) {
        const auto is_same_file = [&replacement](const FileMessage& request) {
            return request.kind == Kind::kReplace && request.words.at(1) == replacement->words.at(1);
        };
        std::unique_lock lock(mutex_);
        changed_.wait(lock, [&] { return std::none_of(running_.cbegin(), replacement, is_same_file); });
    }

    void wait_for_the_rest() {
        std::unique_lock lock(mutex_);
        for (std::uint64_t before = progress_ + 1; !running_.empty() && before != progress_;) {
            before = progress_;
            changed_.wait_for(lock, kLastPatience, [this] { return running_.empty(); });
        }
    }

    os::Fd agent_;
    std::atomic<std::uint64_t>& progress_;
    std::vector<char> buffer_ = std::vector<char>(kMaxFileMessage);
    std::map<std::uint32_t, os::Fd> handles_;
    std::mutex mutex_;
    std::condition_variable changed_;
    std::list<FileMessage> running_;  // in the order of their arrival
};

// Two for each worker, who may be thousands: the usual 8 MB each are more than some machines promise. Less than this
// has no room for what the thread sanitizer keeps there.
void keep_stacks_small() {
    constexpr std::size_t kStackBytes = 1024 * 1024;
    pthread_attr_t attributes;
    ::pthread_attr_init(&attributes);
    ::pthread_attr_setstacksize(&attributes, kStackBytes);
    ::pthread_setattr_default_np(&attributes);
    ::pthread_attr_destroy(&attributes);
}

}  // namespace

void serve_files(os::Fd agent, std::atomic<std::uint64_t>& progress) {
    ::setsid();
    keep_stacks_small();
    static Service service(std::move(agent), progress);  // threads that hang may outlive this function
    service.run();
    ::_exit(0);
}

}  // namespace ddl::run
