#include "stacks/stack_sampler.hpp"

#include <sys/socket.h>

#include <algorithm>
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
#include "stacks/python_stack.hpp"
#include "stacks/stack_request.hpp"
#include "worker/quiet_thread.hpp"

namespace ddl::stacks {
namespace {

constexpr Duration kSampleInterval = std::chrono::milliseconds(20);
// Sampling goes on for this long after the requested window, because the next request may take 3 s to arrive.
constexpr Duration kUntilNextRequest = std::chrono::seconds(5);
constexpr int kRestPerWork = 19;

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

class SampledProcess {
public:
    explicit SampledProcess(pid_t pid) : pid_(pid) {
    }
    // Looks for a Python interpreter in the process, every 10 s. That is repeated because the process may have executed
    // another program, or reused the memory of Python functions whose names are cached.
    void open_if_due() {
        if (os::now() >= open_at_) {
            auto opened = os::bounded_read(pid_, PythonProcess::open);
            is_locked_ = !opened;
            python_ = opened ? std::move(*opened) : std::nullopt;
            is_interpreter_ = is_python_interpreter(pid_);
            open_at_ = os::now() + std::chrono::seconds(is_locked_ ? 0 : 10);
        }
    }
    [[nodiscard]] std::optional<core::ThreadSample> sample(NativeSampler& native) {
        using State = core::ThreadSample::State;
        const std::optional<os::ThreadActivity> activity = os::read_activity(pid_);
        if (!activity) {
            return std::nullopt;
        }
        ThreadStack thread{{python_sample(native)}, activity->state, activity->sleeps};
        if (thread.stack.frames.empty() && !is_interpreter_ && !is_locked_) {
            thread = native.sample(pid_).value_or(thread);
        }
        return core::ThreadSample{std::move(thread.stack.frames),
                                  thread.state == 'R'                          ? State::kRunning
                                  : thread.state == 'T' || thread.state == 't' ? State::kStopped
                                                                               : State::kAsleep,
                                  thread.wakeups};
    }

private:
    // Returns the Python stack, topped by the native call in which it waits, if any. Only native frames show a wait for
    // the GPU, but reading them stops the thread for a moment. So they are read at the first sample, and then once each
    // time that Python has stayed on one line for a second.
    wire::Frames python_sample(NativeSampler& native) {
        // Stacks are grouped by caller, so the outermost frames must be included.
        constexpr std::size_t kMaxFrames = 200;
        wire::Frames frames = python_ ? python_->stack(kMaxFrames).value_or(wire::Frames()) : wire::Frames();
        std::vector<wire::Stack> threads;
        if (python_ && core::leaves_work_to_threads(frames)) {
            threads = core::python_stacks(python_->all_stacks(kMaxFrames));
            frames = threads.empty() ? frames : core::working_thread(threads, choice_).frames;
        }
        if (frames != last_frames_) {
            read_native_at_ = os::now() + std::chrono::seconds(last_frames_ ? 1 : 0);
            last_frames_ = frames;
            native_wait_.clear();
        }
        if (core::take_if_due(read_native_at_, os::now()) && !frames.empty() &&
            core::wait_in(frames) == core::Wait::kNone) {
            native_wait_ = native_wait_in(native.ask(pid_, threads.empty() ? pid_ : 0));
        }
        frames.insert(frames.begin(), native_wait_.begin(), native_wait_.end());
        return frames;
    }

    pid_t pid_;
    core::ThreadChoice choice_;
    bool is_locked_ = false;  // whether the last attempt to read the process blocked on its memory map's lock
    std::optional<PythonProcess> python_;
    bool is_interpreter_ = false;
    Instant open_at_{};
    std::optional<wire::Frames> last_frames_;  // the Python stack of the previous sample
    std::optional<Instant> read_native_at_;
    wire::Frames native_wait_;
};

}  // namespace

struct StackSampler::Shared {
    std::mutex mutex;  // never held while /proc is read
    bool has_thread = false;
    Instant until{};
    Duration interval{};
    std::vector<pid_t> pids;
    std::shared_ptr<const os::Fd> reader;
    std::map<pid_t, core::SampleHistory> histories;

    // Returns the CPU time that the samples took.
    Duration sample_all(std::map<pid_t, SampledProcess>& processes, NativeSampler& native) {
        for (auto& [pid, process] : processes) {
            process.open_if_due();
        }
        const Duration before = os::thread_cpu_time() + native.cpu_time;
        for (auto& [pid, process] : processes) {
            if (std::optional<core::ThreadSample> sample = process.sample(native)) {
                const std::lock_guard lock(mutex);
                histories[pid].add(std::move(*sample), os::now());
            }
        }
        return os::thread_cpu_time() + native.cpu_time - before;
    }

    void run() {
        std::map<pid_t, SampledProcess> processes;
        NativeSampler native;
        std::minstd_rand random;
        const auto is_gone = [this](const auto& entry) {
            return std::ranges::find(pids, entry.first) == pids.end();
        };
        // A moving average of the cost of sampling. A pause based on the last sample alone would favour shallow stacks.
        Duration usual_cost{};
        std::unique_lock lock(mutex);
        while (os::now() < until) {
            std::erase_if(processes, is_gone);
            std::erase_if(histories, is_gone);
            for (const pid_t pid : pids) {
                processes.try_emplace(pid, pid);
            }
            const Duration pause = std::max(interval, usual_cost * kRestPerWork);
            native.socket = reader;
            lock.unlock();
            usual_cost += (sample_all(processes, native) - usual_cost) / 32;
            // Randomize the pause, because a fixed interval could fall into step with the training loop.
            std::this_thread::sleep_for(pause * std::uniform_int_distribution(50, 150)(random) / 100);
            lock.lock();
        }
        histories.clear();
        has_thread = false;
    }
};

StackSampler::~StackSampler() {
    if (shared_) {
        const std::lock_guard lock(shared_->mutex);
        shared_->until = {};
    }
}

void StackSampler::sample(std::vector<pid_t> pids, Duration window, std::shared_ptr<const os::Fd> reader) {
    if (!shared_) {
        shared_ = std::make_shared<Shared>();
    }
    const std::lock_guard lock(shared_->mutex);
    shared_->pids = std::move(pids);
    shared_->reader = std::move(reader);
    if (const Instant until = os::now() + window + kUntilNextRequest; until > shared_->until) {
        shared_->until = until;
        shared_->interval = std::max(kSampleInterval, window / static_cast<int>(core::SampleHistory::kMaxSamples));
    }
    if (!std::exchange(shared_->has_thread, true)) {
        try {
            worker::start_quiet_thread([shared = shared_] { shared->run(); }).detach();
        } catch (const std::system_error&) {
            shared_->has_thread = false;  // profile() then reports that there are no samples
        }
    }
}

std::optional<wire::Profile> StackSampler::profile(pid_t pid, Duration window, std::size_t stack_bytes) const {
    if (!shared_) {
        return std::nullopt;
    }
    const std::lock_guard lock(shared_->mutex);
    const auto found = shared_->histories.find(pid);
    if (found == shared_->histories.end()) {
        return std::nullopt;
    }
    wire::Profile profile = found->second.profile(os::now() - window, stack_bytes);
    return profile.samples > 0 ? std::optional(std::move(profile)) : std::nullopt;
}

}  // namespace ddl::stacks
