#include "worker/throw_watch.hpp"

#include <unwind.h>

#include <span>
#include <utility>

namespace ddl::worker {
namespace {

thread_local wire::ThrowSite* watched_site = nullptr;

struct CallWalk {
    std::span<std::uint64_t> free_slots;
    bool is_in_personality = true;
};

_Unwind_Reason_Code note_call(_Unwind_Context* frame, void* context) {
    CallWalk& walk = *static_cast<CallWalk*>(context);
    const std::uint64_t return_address = _Unwind_GetIP(frame);
    if (walk.free_slots.empty() || return_address == 0) {
        return _URC_END_OF_STACK;
    }
    if (!std::exchange(walk.is_in_personality, false)) {
        walk.free_slots.front() = return_address - 1;
        walk.free_slots = walk.free_slots.subspan(1);
    }
    return _URC_NO_REASON;
}

// Marks a ThrowSite as valid while this object exists. Only the stack reader, another process, reads the mark. So the
// mark is volatile, to keep the compiler from dropping the writes.
class ThrowMark {
public:
    explicit ThrowMark(wire::ThrowSite& site) : mark_(site.mark) {
        mark_ = wire::ThrowSite::mark_at(reinterpret_cast<std::uintptr_t>(&site));
    }
    ~ThrowMark() {
        mark_ = 0;
    }
    ThrowMark(const ThrowMark&) = delete;
    ThrowMark& operator=(const ThrowMark&) = delete;

private:
    volatile std::uint64_t& mark_;
};

}  // namespace

// This is the personality routine of ThrowWatch::call(). It records the stack of the throw. The Itanium C++ ABI defines
// the signature, in "Exception Handling", section 1.6.
extern "C" __attribute__((used, visibility("hidden"))) _Unwind_Reason_Code ddlaunch_note_throw(
    int /*version*/, _Unwind_Action actions, std::uint64_t /*kind*/, _Unwind_Exception* /*exception*/,
    _Unwind_Context* /*frame*/) {
    if ((actions & _UA_SEARCH_PHASE) != 0 && watched_site != nullptr) {
        watched_site->calls.fill(0);
        CallWalk walk{watched_site->calls};
        _Unwind_Backtrace(note_call, &walk);
    }
    return _URC_CONTINUE_UNWIND;
}

ThrowWatch::ThrowWatch() noexcept {
    watched_site = &site_;
}

ThrowWatch::~ThrowWatch() {
    watched_site = nullptr;
}

// The personality routine ddlaunch_note_throw runs no destructors, so this function must need no cleanup, not even
// ThreadSanitizer's. The .cfi_personality directive comes last, which also rules out a tail call. 0x1b is the address
// encoding DW_EH_PE_pcrel | DW_EH_PE_sdata4.
__attribute__((noinline, no_sanitize("thread"))) void ThrowWatch::call(
    const std::function<void(ddlaunch::Round&)>& function, ddlaunch::Round& round) {
    // Hide the function from the optimiser. If it knew that the function always throws, it would drop the directive.
    const auto* const volatile unknown = &function;
    (*unknown)(round);
#ifdef __GCC_HAVE_DWARF2_CFI_ASM
    asm volatile(".cfi_personality 0x1b, ddlaunch_note_throw" ::: "memory");
#endif
}

// If a caller catches the exception, unwinding clears the mark first. A later crash is then reported where it happens,
// and not at the old throw.
void ThrowWatch::rethrow() {
    const ThrowMark mark(site_);
    throw;
}

}  // namespace ddl::worker
