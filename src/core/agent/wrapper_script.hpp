// Tells from the text of a shell script whether a program that it runs is the last one that does any work.
//
// run::ScriptWatch asks, because the end of `prepare.py` is not the end of a rank that has yet to run `train.py`. The
// text is only split into commands, and every doubt counts as work that is left. This code does no I/O.
#pragma once

#include <string>
#include <string_view>

namespace ddl::core {

// Returns the file name by which a command line shows its program: that of its Python script or module, or else that of
// the executable. The arguments are separated by null bytes, as in /proc/PID/cmdline.
[[nodiscard]] std::string program_name_in(std::string_view command_line);

// `program` comes from program_name_in(). It is empty if the program has ended before it was seen.
[[nodiscard]] bool is_last_program(std::string_view script, std::string_view program);

}  // namespace ddl::core
