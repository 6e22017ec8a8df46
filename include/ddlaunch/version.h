/* These macros give the release of ddlaunch that a C or C++ program is compiled with.
 *
 * ddlaunch::version() and ddl_version() return the release of the library that the program runs with. */
#ifndef DDLAUNCH_VERSION_H
#define DDLAUNCH_VERSION_H

#define DDLAUNCH_VERSION "0.8.0"
#define DDLAUNCH_VERSION_MAJOR 0
#define DDLAUNCH_VERSION_MINOR 8
#define DDLAUNCH_VERSION_PATCH 0

#ifdef __cplusplus
extern "C" {
#endif

__attribute__((visibility("default"))) const char* ddl_version(void);

#ifdef __cplusplus
}
#endif

#endif
