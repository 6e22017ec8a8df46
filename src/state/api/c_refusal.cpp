// Implements ddlaunch/detail/refusal.h. Each C function forwards to the C++ function of the same name, and converts
// exceptions into status codes.
#include "ddlaunch/detail/refusal.h"
#include "state/api/c_handles.hpp"
#include "state/engine/free_restart.hpp"
#include "state/engine/refusal.hpp"

namespace c = ddl::worker::c;

extern "C" {

int ddl_is_inexact_allowed(void) {
    return ddl::state::is_inexact_allowed() ? 1 : 0;
}

int ddl_count_first_step(void) {
    return ddl::state::count_first_step() ? 1 : 0;
}

int ddl_refuses_set_up(void) {
    return ddl::state::refuses_set_up() ? 1 : 0;
}

ddl_status ddl_refuse_as_inexact(const char* what, const char* remedy) {
    return c::status_of(what, [&] {
        c::need(remedy, "remedy");
        ddl::state::refuse_as_inexact({.what = what, .remedy = remedy});
    });
}

ddl_status ddl_restart_once(const char* purpose, const char* why) {
    return c::status_of(purpose, [&] {
        c::need(why, "why");
        ddl::state::restart_once(purpose, why);
    });
}

}  // extern "C"
