// "python3 -u -m pkg.train --lr 1": what Python makes of such words.
//
// People put ddlaunch in front of the line that they have, Python and all. Used to find another launcher's line in it,
// and to run a script by the Python that it names. Pure; looks at no file.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace ddl::plan {

// "python", "python3.11", "/opt/conda/bin/python3": by the name alone.
[[nodiscard]] bool is_python_name(std::string_view word);

struct PythonCall {
    enum class Kind : std::uint8_t { kNothing, kScript, kModule, kCode };

    Kind kind = Kind::kNothing;
    std::string target;       // the script, the module or the code
    std::size_t behind = 0;   // the first word that is for it
    bool unbuffered = false;  // -u
};

// words[0] is Python's name.
[[nodiscard]] PythonCall read_python_call(const std::vector<std::string>& words);

}  // namespace ddl::plan
