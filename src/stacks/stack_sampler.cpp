#include "stacks/stack_sampler.hpp"

#include <sys/socket.h>

#include <algorithm>
#include <condition_variable>
#include <map>
#include <mutex>
#include <random>
#include <system_error>
#include <thread>
#include <utility>

#include "core/deadline.hpp"
#include "core/stacks/sample_history.hpp"
#include "core/stacks/threads.hpp"
#include "os/bounded_read.hpp"
#include "os/clock.hpp"
#include "os/procfs.hpp"
#include "stacks/process_files.hpp"
#include "stacks/python_stack.hpp"
#include "stacks/stack_request.hpp"
#include "stacks/system_call.hpp"
#include "worker/quiet_thread.hpp"

namespace ddl::stacks {
namespace {

// The pause after a pass is at least `interval`, and at least `rest_per_work` times the CPU time of a pass.
struct SamplingRate {
    Duration interval;
    int rest_per_work;
};
constexpr SamplingRate kAskedRate{std::chrono::milliseconds(20), 19};
constexpr SamplingRate kUnaskedRate{std::chrono::milliseconds(100), 150};
constexpr SamplingRate kGlanceRate{std::chrono::milliseconds(500), 3000};
// Sampling goes on for this long after the requested window, because the next request may take 3 s to arrive.
constexpr Duration kUntilNextRequest = std::chrono::seconds(5);

// Gets native stacks from the stack reader process. Each call blocks until the reader answers or exits.
class NativeSampler {
public:
    std::shared_ptr<const os::Fd> socket;
    Duration cpu_time{};  // the CPU time that the reader has spent on these requests so far

    [[nodiscard]] StackAnswer ask(pid_t pid, pid_t thread) {
        const StackRequest request{StackRequest::Kind::kRunning, pid, thread};
        if (!socket || ::send(socket->get(), &request, sizeof request, MSG_NOSIGNAL) < 0) {
            return {};
        }
        buffer_.resize(kMaxAnswerBytes);
        const ssize_t size = std::max<ssize_t>(::recv(socket->get(), buffer_.data(), buffer_.size(), 0), 0);
        StackAnswer answer = decode_stack_answer({buffer_.data(), static_cast<std::size_t>(size)});
        // Cap the cost. The first answers are slow because they load debug information, and must not slow the sampling.
        cpu_time += std::min<Duration>(answer.cpu_time, std::chrono::milliseconds(5));
        return answer;
    }
    [[nodiscard]] std::optional<ThreadStack> sample(pid_t pid) {
        StackAnswer answer = ask(pid, 0);
        for (const ThreadStack& thread : answer.threads) {
            choice_.observe(thread.stack);
        }
        const auto chosen = std::ranges::max_element(
            answer.threads, {}, [this](const ThreadStack& thread) { return choice_.priority(thread.stack); });
        return chosen == answer.threads.end() ? std::nullopt : std::optional(std::move(*chosen));
    }

private:
    std::string buffer_;
    core::ThreadChoice choice_;
};

// What is known of Python's source files, by module.
using SourceFiles = std::map<std::string, core::WaitingLines>;

class SampledProcess {
public:
    SampledProcess(pid_t pid, bool is_asked) : pid_(pid), is_asked_(is_asked) {
    }
    // Looks for a Python interpreter in the process. That takes milliseconds, so it is repeated only while no stack can
    // be read, as after the process has executed another program, and unasked at growing intervals.
    // The opening runs in a thread of its own, whose CPU time is added to `opening_cpu_time`.
    void open_if_due(Duration& opening_cpu_time) {
        constexpr int kMaxBackOff = 20;
        if (os::now() < open_at_) {
            return;
        }
        if (python_ && last_frames_ && !last_frames_->empty()) {
            python_->forget_frames();
            openings_ = 0;
        } else {
            auto opened = os::bounded_read(pid_, [](pid_t pid) {
                std::optional<PythonProcess> python = PythonProcess::open(pid);
                return std::pair(std::move(python), os::thread_cpu_time());
            });
            is_locked_ = !opened;
            python_ = opened ? std::move(opened->first) : std::nullopt;
            opening_cpu_time += opened ? opened->second : Duration::zero();
            is_interpreter_ = is_python_interpreter(pid_);
            openings_ = std::min(openings_ + 1, kMaxBackOff);
        }
        open_at_ = os::now() + std::chrono::seconds(is_locked_ ? 0 : is_asked_ ? 10 : 30 * std::max(openings_, 1));
    }
    [[nodiscard]] std::optional<core::ThreadSample> sample(NativeSampler& native, SourceFiles& sources) {
        using State = core::ThreadSample::State;
        const std::optional<os::ThreadActivity> activity = os::read_activity(pid_);
        if (!activity) {
            return std::nullopt;
        }
        ThreadStack thread{{python_sample(native)}, activity->state, activity->sleeps};
        if (thread.stack.frames.empty() && !is_interpreter_ && !is_locked_) {
            thread = native.sample(pid_).value_or(thread);
        }
        core::ThreadSample sample{std::move(thread.stack.frames),
                                  thread.state == 'R'                          ? State::kRunning
                                  : thread.state == 'T' || thread.state == 't' ? State::kStopped
                                                                               : State::kAsleep,
                                  thread.wakeups};
        if (const core::WaitingLines* const source = source_of(sample.stack, sources)) {
            sample.is_on_waiting_line = source->lines.contains(sample.stack.front().line);
            sample.serves_pipeline = sample.is_on_waiting_line && source->serve_pipeline;
        }
        return sample;
    }

private:
    // Returns the waiting lines of the innermost frame's file, which is read once. PyTorch's files are skipped.
    const core::WaitingLines* source_of(const wire::Frames& frames, SourceFiles& sources) const {
        constexpr std::size_t kMaxSourceBytes = std::size_t{512} << 10U;
        if (!python_ || frames.empty() || !frames.front().is_python() || frames.front().module.starts_with("torch.")) {
            return nullptr;
        }
        const std::string& module = frames.front().module;
        if (!sources.contains(module)) {
            const std::string path = python_->source();
            if (wire::python_module(path) != module) {
                return nullptr;  // The thread has moved on, or the sample is of another thread.
            }
            const os::Fd file =
                open_mapped_file(pid_, path.starts_with('/') ? path : "/proc/" + std::to_string(pid_) + "/cwd/" + path);
            sources[module] = core::waiting_lines(reader_of(file)(0, kMaxSourceBytes));
        }
        return &sources.at(module);
    }

    // Returns the Python stack, topped by the native call in which it waits, if any. Only native frames show a wait for
    // the GPU, but reading them stops the thread for a moment. So they are read at the first sample, and then once each
    // time that Python has stayed on one line for a second. A thread that waits for a file system is left alone,
    // because the watch for hangs would mistake its wake-up for a reply from the file system, and so for work.
    wire::Frames python_sample(NativeSampler& native) {
        // Stacks are grouped by caller, so the outermost frames must be included.
        constexpr std::size_t kMaxFrames = 200;
        wire::Frames frames = python_ ? python_->stack(kMaxFrames).value_or(wire::Frames()) : wire::Frames();
        std::vector<wire::Stack> threads;
        // Reading all threads is expensive, and backward() tells enough about the pace without its thread.
        if (python_ && core::leaves_work_to_threads(frames) &&
            (is_asked_ || core::wait_in(frames) == core::Wait::kNone)) {
            threads = core::python_stacks(python_->all_stacks(kMaxFrames));
            frames = threads.empty() ? frames : core::working_thread(threads, choice_).frames;
        }
        if (frames != last_frames_) {
            read_native_at_ = os::now() + std::chrono::seconds(last_frames_ ? 1 : 0);
            last_frames_ = frames;
            native_wait_.clear();
        }
        if (is_asked_ && core::take_if_due(read_native_at_, os::now()) && !frames.empty() &&
            core::wait_in(frames) == core::Wait::kNone && !waits_for_file_system(pid_, pid_)) {
            const StackAnswer answer = native.ask(pid_, threads.empty() ? pid_ : 0);
            native_wait_ = native_wait_in(answer);
            // An empty answer without an error means that the thread could not be stopped in time, as on a busy
            // machine. Such an attempt does not count as the one reading for this line of Python.
            if (answer.threads.empty() && answer.error.empty()) {
                read_native_at_ = os::now() + std::chrono::seconds(1);
            }
        }
        frames.insert(frames.begin(), native_wait_.begin(), native_wait_.end());
        return frames;
    }

    pid_t pid_;
    bool is_asked_;
    core::ThreadChoice choice_;
    bool is_locked_ = false;  // whether the last attempt to read the process blocked on its memory map's lock
    std::optional<PythonProcess> python_;
    bool is_interpreter_ = false;
    Instant open_at_{};
    int openings_ = 0;                         // how often in a row the process was opened without showing a stack
    std::optional<wire::Frames> last_frames_;  // the Python stack of the previous sample
    std::optional<Instant> read_native_at_;
    wire::Frames native_wait_;
};

}  // namespace

struct StackSampler::Shared : std::enable_shared_from_this<Shared> {
    std::mutex mutex;  // never held while /proc is read
    std::condition_variable has_news;
    bool is_asked = true;
    bool has_thread = false;
    Instant until{};
    Duration interval{};
    std::vector<pid_t> pids;
    bool glances = false;
    std::shared_ptr<const os::Fd> reader;
    std::map<pid_t, core::SampleHistory> histories;
    std::vector<bool> glanced_waits;
    Duration cpu_time{};
    // Only the sampling thread uses the following members.
    std::map<pid_t, SampledProcess> processes;
    NativeSampler native;
    SourceFiles sources;
    std::size_t turn = 0;
    Duration other_threads_cpu_time{};  // of the earlier sampling threads, and of those that have opened processes

    [[nodiscard]] bool has_work() const {
        return !pids.empty() && (glances || os::now() < until);
    }

    // Samples all processes, or the next one for a glance. Returns the CPU time that the samples took.
    Duration take_samples(bool is_glance) {
        constexpr std::size_t kKeptGlances = 16;
        const auto first =
            std::next(processes.begin(), static_cast<std::ptrdiff_t>(is_glance ? ++turn % processes.size() : 0));
        const auto end = is_glance ? std::next(first) : processes.end();
        std::for_each(first, end, [this](auto& entry) { entry.second.open_if_due(other_threads_cpu_time); });
        const Duration before = os::thread_cpu_time() + native.cpu_time;
        for (auto entry = first; entry != end; ++entry) {
            if (std::optional<core::ThreadSample> sample = entry->second.sample(native, sources)) {
                const std::lock_guard lock(mutex);
                const std::size_t kept = is_glance ? kKeptGlances : core::SampleHistory::kMaxSamples;
                const bool begins_wait = histories[entry->first].add(std::move(*sample), os::now(), kept);
                if (is_glance) {
                    glanced_waits.push_back(begins_wait);
                }
            }
        }
        return os::thread_cpu_time() + native.cpu_time - before;
    }

    void run() {
        std::minstd_rand random;
        const auto is_gone = [this](const auto& entry) {
            return std::ranges::find(pids, entry.first) == pids.end();
        };
        // Moving averages of the cost of a pass. A pause based on the last pass alone would favour shallow stacks.
        Duration window_cost{};
        Duration glance_cost{};
        std::unique_lock lock(mutex);
        other_threads_cpu_time = cpu_time;
        while (has_work()) {
            std::erase_if(processes, is_gone);
            std::erase_if(histories, is_gone);
            for (const pid_t pid : pids) {
                processes.try_emplace(pid, pid, is_asked);
            }
            const bool is_glance = os::now() >= until;
            const SamplingRate rate = is_glance ? kGlanceRate : is_asked ? kAskedRate : kUnaskedRate;
            Duration& usual_cost = is_glance ? glance_cost : window_cost;
            const Duration pause = std::max({rate.interval, interval, usual_cost * rate.rest_per_work});
            native.socket = reader;
            lock.unlock();
            usual_cost += (take_samples(is_glance) - usual_cost) / 32;
            // Randomize the pause, because a fixed interval could fall into step with the training loop.
            const Duration rest = pause * std::uniform_int_distribution(50, 150)(random) / 100;
            lock.lock();
            cpu_time = other_threads_cpu_time + os::thread_cpu_time();
            has_news.wait_for(lock, rest,
                              [this, is_glance] { return !has_work() || (is_glance && os::now() < until); });
        }
        histories.clear();
        processes.clear();
        sources.clear();
        native = {};
        has_thread = false;
    }

    // Starts or wakes the thread. The mutex must be held.
    void wake() {
        has_news.notify_one();
        if (has_work() && !std::exchange(has_thread, true)) {
            try {
                worker::start_quiet_thread([shared = shared_from_this()] { shared->run(); }).detach();
            } catch (const std::system_error&) {
                has_thread = false;  // profile() then reports that there are no samples
            }
        }
    }
};

StackSampler::StackSampler(Mode mode) : shared_(std::make_shared<Shared>()) {
    shared_->is_asked = mode == Mode::kAsked;
}

StackSampler::~StackSampler() {
    stop();
}

void StackSampler::watch(std::vector<pid_t> pids, bool glances, std::shared_ptr<const os::Fd> reader) {
    const std::lock_guard lock(shared_->mutex);
    shared_->pids = std::move(pids);
    shared_->glances = glances;
    shared_->reader = std::move(reader);
    shared_->wake();
}

void StackSampler::sample(Duration window) {
    const std::lock_guard lock(shared_->mutex);
    if (const Instant until = os::now() + window + kUntilNextRequest; until > shared_->until) {
        shared_->until = until;
        shared_->interval = window / static_cast<int>(core::SampleHistory::kMaxSamples);
    }
    shared_->wake();
}

void StackSampler::stop() {
    const std::lock_guard lock(shared_->mutex);
    shared_->until = {};
    shared_->glances = false;
    shared_->glanced_waits.clear();
    shared_->wake();
}

std::vector<bool> StackSampler::take_glances() {
    const std::lock_guard lock(shared_->mutex);
    return std::exchange(shared_->glanced_waits, {});
}

Duration StackSampler::cpu_time() const {
    const std::lock_guard lock(shared_->mutex);
    return shared_->cpu_time;
}

std::optional<wire::Profile> StackSampler::profile(pid_t pid, Duration window, std::size_t stack_bytes) const {
    const std::lock_guard lock(shared_->mutex);
    const auto found = shared_->histories.find(pid);
    if (found == shared_->histories.end()) {
        return std::nullopt;
    }
    wire::Profile profile = found->second.profile(os::now() - window, stack_bytes);
    return profile.samples > 0 ? std::optional(std::move(profile)) : std::nullopt;
}

}  // namespace ddl::stacks
