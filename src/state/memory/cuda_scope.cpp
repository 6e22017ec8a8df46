#include "state/memory/cuda_scope.hpp"

namespace ddl::state {

CudaScope::CudaScope(const CudaDriver& driver, const CudaDriver::Location& location)
    : driver_(driver),
      location_(location),
      context_(location.context != nullptr ? location.context : context_of_device()) {
    check_driver(driver_.push_context(context_), "cuCtxPushCurrent");
    driver_.exchange_capture_mode(&capture_mode_);
}

CudaScope::~CudaScope() {
    driver_.exchange_capture_mode(&capture_mode_);
    void* popped = nullptr;
    driver_.pop_context(&popped);
    if (retained_device_) {
        driver_.release_primary_context(*retained_device_);
    }
}

void CudaScope::await_work() const {
    check_driver(driver_.synchronize_context(), "cuCtxSynchronize");
}

// Returns the thread's context if that is on the memory's device, and otherwise the device's primary context.
void* CudaScope::context_of_device() {
    int device = 0;
    check_driver(driver_.get_device(&device, location_.ordinal), "cuDeviceGet");
    void* context = nullptr;
    int current = 0;
    const bool has_context = driver_.get_current_context(&context) == 0 && context != nullptr;
    if (has_context && driver_.get_current_device(&current) == 0 && current == device) {
        return context;
    }
    check_driver(driver_.retain_primary_context(&context, device), "cuDevicePrimaryCtxRetain");
    retained_device_ = device;
    return context;
}

CudaStream::~CudaStream() {
    if (stream_ != nullptr) {
        driver_.synchronize_stream(stream_);
        driver_.destroy_stream(stream_);
    }
}

void* CudaStream::get() {
    if (stream_ == nullptr) {
        check_driver(driver_.create_stream(&stream_, CudaDriver::kNonBlockingStream), "cuStreamCreate");
    }
    return stream_;
}

void CudaStream::await_work() const {
    if (stream_ != nullptr) {
        check_driver(driver_.synchronize_stream(stream_), "cuStreamSynchronize");
    }
}

}  // namespace ddl::state
