// Last words of a worker: why it fails, and what should follow from it.
//
//   int main() try {
//       return train();
//   } catch (const std::exception& error) {
//       ddlaunch::report_error(error.what());
//       return 1;
//   }
//
// report_error() leaves the reason where the launcher looks for it when the process has failed: in torchelastic's error
// file, so under ddlaunch and torchrun alike it is what the job's failure report says. The two verdicts also tell
// ddlaunch's agent at once what the worker knows better than any launcher: that this machine is sick, or that another
// try would end in the same way.
//
// Call them from any thread, not from a signal handler. They throw nothing. They don't end the process: it should do
// so itself, with a code other than 0; after a verdict the agent ends it with SIGTERM.
#pragma once

#include <string_view>

#include <ddlaunch/export.hpp>

namespace ddlaunch {

// `details`, for instance a stack trace, is shown before the message. Of several calls the last one counts. True when
// the launcher will find it; false when no launcher asks for it (TORCHELASTIC_ERROR_FILE is not set) or the file cannot
// be written: then the message goes to stderr. Over-long texts are cut (8 KiB, details 40 KiB). Writes one file.
DDLAUNCH_API DDLAUNCH_STD bool report_error(std::string_view message, std::string_view details = {}) noexcept;

// This machine must take no further part in the job: a GPU reports errors, a file system is gone, it is far too slow.
// Its agent ends all workers of the node and leaves with exit code 65; for the job the node is lost (which uses a
// restart unless --free-node-loss), a spare takes its place, and it is not taken in again.
//
// Also reports `why` like report_error(). Waits until the agent has taken note, 2 s at most. False: no agent of
// ddlaunch was reached, so nothing follows from it.
DDLAUNCH_API DDLAUNCH_STD bool exclude_this_node(std::string_view why) noexcept;

// Another try would fail in the same way (a wrong configuration, missing data): the whole job ends now, on every node
// with exit code 67, whatever restarts are left. Otherwise like exclude_this_node().
DDLAUNCH_API DDLAUNCH_STD bool do_not_retry(std::string_view why) noexcept;

}  // namespace ddlaunch
