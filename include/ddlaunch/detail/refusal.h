/* The calls by which the Python package ends a job that could not resume, or has its workers restarted. Programs do not
 * use them directly.
 *
 * Any thread may make these calls, whether or not a training is open. src/state/engine/refusal.hpp and free_restart.hpp
 * document the functions of the same names. */
#ifndef DDLAUNCH_DETAIL_REFUSAL_H
#define DDLAUNCH_DETAIL_REFUSAL_H

#include <ddlaunch/ddlaunch.h>

#ifdef __cplusplus
extern "C" {
#endif

DDL_API int ddl_is_inexact_allowed(void);
DDL_API int ddl_count_first_step(void);
DDL_API int ddl_refuses_set_up(void);
/* Always fails. ddl_last_error() then has the whole message. */
DDL_API ddl_status ddl_refuse_as_inexact(const char* what, const char* remedy);
DDL_API ddl_status ddl_restart_once(const char* purpose, const char* why);

#ifdef __cplusplus
}
#endif

#endif
