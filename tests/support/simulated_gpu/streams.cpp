#include "streams.hpp"

#include <driver_types.h>
#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <csignal>
#include <map>
#include <mutex>
#include <set>
#include <thread>

#include "contexts.hpp"
#include "faults.hpp"
#include "proxy_queues.hpp"

namespace simulated_gpu {
namespace {

constexpr std::chrono::microseconds kRetryInterval{1000};
// A real GPU takes none of the host's CPU time while it waits. In a virtual machine, a thread that wakes each
// millisecond takes several percent of a core, which counts as work. So after a stall, the device and the threads that
// wait for it wake less often.
constexpr std::chrono::milliseconds kStalledAfter{500};
constexpr std::chrono::microseconds kStalledRetryInterval{20000};

struct Scheduler {
    std::recursive_mutex mutex;  // guards every Stream and Graph
    std::condition_variable_any changed;
    std::set<StreamPointer> busy;
    std::set<StreamPointer> captured;
    std::map<int, StreamPointer> legacy;
    std::set<const void*> handles;
    unsigned long long captures = 0;
    std::chrono::steady_clock::time_point moved_at;  // when a stream last got or finished some work
};

Scheduler& scheduler() {
    static auto* one = new Scheduler;  // NCCL's threads outlive static objects
    return *one;
}

// Work runs, and is destroyed, without the lock: it may be a callback of NCCL that waits for another thread.
void advance(const StreamPointer& stream) {
    std::unique_lock lock(scheduler().mutex);
    while (!stream->running && !stream->queue.empty()) {
        stream->running = true;
        Work& first = stream->queue.front();
        lock.unlock();
        const bool done = context_error() == cudaSuccess && first();
        if (done) {
            first = nullptr;
        }
        lock.lock();
        stream->running = false;
        if (!done) {
            scheduler().changed.notify_all();
            return;
        }
        stream->queue.pop_front();
        ++stream->finished;
        scheduler().moved_at = std::chrono::steady_clock::now();
    }
    if (stream->queue.empty()) {
        scheduler().busy.erase(stream);
    }
}

std::set<StreamPointer> busy_streams() {
    const std::lock_guard lock(scheduler().mutex);
    return scheduler().busy;
}

std::chrono::microseconds retry_interval() {
    const std::lock_guard lock(scheduler().mutex);
    const bool has_stalled = std::chrono::steady_clock::now() - scheduler().moved_at > kStalledAfter;
    return has_stalled ? kStalledRetryInterval : kRetryInterval;
}

void run_device() {
    for (;;) {
        {
            std::unique_lock lock(scheduler().mutex);
            scheduler().changed.wait(lock, [] { return serve_proxy_queues() || !scheduler().busy.empty(); });
        }
        std::this_thread::sleep_for(retry_interval());
        for (const StreamPointer& stream : busy_streams()) {
            advance(stream);
        }
    }
}

bool is_legacy(const StreamPointer& stream) {
    const auto found = scheduler().legacy.find(stream->device);
    return found != scheduler().legacy.end() && found->second == stream;
}

// Ends the delays before the marker.
bool await(const Marker& marker) {
    const std::lock_guard lock(scheduler().mutex);
    if (marker.stream) {
        marker.stream->awaited = std::max(marker.stream->awaited, marker.position);
    }
    return is_reached(marker);
}

// A stream's work that waits for another stream. It passes on that somebody waits for it.
Work dependency(const StreamPointer& stream, const Marker& marker) {
    return [waiting = stream.get(), marker] {
        const std::lock_guard lock(scheduler().mutex);
        return waiting->awaited > waiting->finished ? await(marker) : is_reached(marker);
    };
}

// The legacy stream and the blocking streams of a device wait for each other's earlier work.
void add_implicit_order(const StreamPointer& stream) {
    for (const StreamPointer& other : scheduler().busy) {
        if (other != stream && other->device == stream->device && other->syncs_with_legacy &&
            stream->syncs_with_legacy && (is_legacy(stream) || is_legacy(other))) {
            stream->queue.emplace_back(dependency(stream, mark(other)));
        }
    }
}

}  // namespace

StreamPointer make_stream(bool syncs_with_legacy) {
    need_context();
    auto stream = std::make_shared<Stream>();
    stream->device = current_device();
    stream->syncs_with_legacy = syncs_with_legacy;
    return stream;
}

StreamPointer legacy_stream() {
    need_context();
    const std::lock_guard lock(scheduler().mutex);
    StreamPointer& stream = scheduler().legacy[current_device()];
    return stream ? stream : stream = make_stream(true);
}

StreamPointer per_thread_stream() {
    thread_local std::map<int, StreamPointer> streams;
    StreamPointer& stream = streams[current_device()];
    return stream ? stream : stream = make_stream(true);
}

StreamPointer stream_of(void* handle) {
    if (handle == nullptr || handle == cudaStreamLegacy) {
        return legacy_stream();
    }
    return handle == cudaStreamPerThread ? per_thread_stream() : *static_cast<StreamPointer*>(handle);
}

bool is_default_stream(const void* handle) {
    return handle == nullptr || handle == cudaStreamLegacy || handle == cudaStreamPerThread;
}

StreamPointer* open_stream(bool syncs_with_legacy) {
    auto* const handle = new StreamPointer(make_stream(syncs_with_legacy));
    const std::lock_guard lock(scheduler().mutex);
    scheduler().handles.insert(handle);
    return handle;
}

bool is_open_stream(const void* handle) {
    const std::lock_guard lock(scheduler().mutex);
    return scheduler().handles.contains(handle);
}

bool close_stream(StreamPointer* handle) {
    const std::lock_guard lock(scheduler().mutex);
    const bool is_open = scheduler().handles.erase(handle) == 1;
    if (is_open) {
        delete handle;
    }
    return is_open;
}

void occupy_driver(std::chrono::duration<double> time) {
    const std::lock_guard lock(scheduler().mutex);
    std::this_thread::sleep_for(time);
}

void enqueue(const StreamPointer& stream, Work work) {
    {
        const std::lock_guard lock(scheduler().mutex);
        if (stream->capture) {
            stream->capture->work.push_back(std::move(work));
            return;
        }
        add_implicit_order(stream);
        stream->queue.push_back(std::move(work));
        scheduler().busy.insert(stream);
        scheduler().moved_at = std::chrono::steady_clock::now();
    }
    advance(stream);
}

void enqueue_action(const StreamPointer& stream, std::function<void()> action) {
    enqueue(stream, [action = std::move(action)] {
        action();
        return true;
    });
}

void enqueue_delay(const StreamPointer& stream, std::chrono::microseconds time) {
    enqueue(stream, [delayed = stream.get(), end = std::chrono::steady_clock::now() + time] {
        const std::lock_guard lock(scheduler().mutex);
        return delayed->awaited > delayed->finished || std::chrono::steady_clock::now() >= end;
    });
}

Marker mark(const StreamPointer& stream) {
    const std::lock_guard lock(scheduler().mutex);
    return {stream, stream->finished + stream->queue.size(), stream->capture ? stream->capture->id : 0};
}

bool is_reached(const Marker& marker) {
    const std::lock_guard lock(scheduler().mutex);
    return !marker.stream || marker.stream->finished >= marker.position;
}

void order_after(const StreamPointer& stream, const Marker& marker) {
    {
        const std::lock_guard lock(scheduler().mutex);
        if (marker.stream && marker.stream->capture && marker.stream->capture->id == marker.capture_id) {
            stream->capture = marker.stream->capture;
            scheduler().captured.insert(stream);
            return;
        }
    }
    if (!is_reached(marker)) {
        enqueue(stream, dependency(stream, marker));
    }
}

void wait_for(const Marker& marker) {
    if (!await(marker)) {
        advance(marker.stream);
    }
    while (!is_reached(marker) && context_error() == cudaSuccess) {
        std::this_thread::sleep_for(retry_interval());
    }
}

void wait_for_device(int device) {
    for (const StreamPointer& stream : busy_streams()) {
        if (stream->device == device) {
            wait_for(mark(stream));
        }
    }
}

void begin_capture(const StreamPointer& stream, cudaStreamCaptureMode mode) {
    const std::lock_guard lock(scheduler().mutex);
    stream->capture = std::make_shared<Graph>();
    stream->capture->id = ++scheduler().captures;
    stream->capture->mode = mode;
    stream->capture->thread = std::this_thread::get_id();
    scheduler().captured.insert(stream);
}

bool invalidate_captures(const std::function<bool(const Stream&)>& conflicts) {
    const std::lock_guard lock(scheduler().mutex);
    bool has_conflict = false;
    for (const StreamPointer& stream : scheduler().captured) {
        if (conflicts(*stream)) {
            stream->capture->is_invalidated = has_conflict = true;
        }
    }
    return has_conflict;
}

cudaStreamCaptureMode& thread_capture_mode() {
    thread_local cudaStreamCaptureMode mode = cudaStreamCaptureModeGlobal;
    return mode;
}

std::shared_ptr<Graph> capture_of(const StreamPointer& stream) {
    const std::lock_guard lock(scheduler().mutex);
    return stream->capture;
}

std::shared_ptr<Graph> end_capture(const StreamPointer& stream) {
    const std::lock_guard lock(scheduler().mutex);
    auto graph = stream->capture;
    std::erase_if(scheduler().captured, [&graph](const StreamPointer& other) {
        if (other->capture == graph) {
            other->capture = nullptr;
        }
        return !other->capture;
    });
    return graph;
}

void wake_device_thread() {
    const std::lock_guard lock(scheduler().mutex);
    scheduler().changed.notify_all();
}

void start_device_thread() {
    sigset_t all;
    sigset_t before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);  // the program's signals are not for this thread
    std::thread thread(run_device);
    pthread_sigmask(SIG_SETMASK, &before, nullptr);
    pthread_setname_np(thread.native_handle(), "simulated_gpu");
    thread.detach();
}

}  // namespace simulated_gpu
