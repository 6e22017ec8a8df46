#include "plan/program/python_call.hpp"

#include <algorithm>

namespace ddl::plan {

namespace {

using Kind = PythonCall::Kind;

constexpr std::string_view kWithValue = "WX";  // -W ignore, -Wignore

}  // namespace

bool is_python_name(std::string_view word) {
    word.remove_prefix(word.rfind('/') + 1);  // npos + 1 is 0
    for (const std::string_view name : {"python", "pypy"}) {
        if (word.starts_with(name)) {
            const std::string_view version = word.substr(name.size());
            const std::size_t end = version.find_first_not_of("0123456789.");
            return end == std::string_view::npos || version.substr(end) == "t" || version.substr(end) == "d";
        }
    }
    return false;
}

PythonCall read_python_call(const std::vector<std::string>& words) {
    PythonCall call;
    for (std::size_t next = 1; next < words.size(); ++next) {
        const std::string& word = words[next];
        if (word.size() < 2 || word.front() != '-') {
            call.kind = Kind::kScript;
            call.target = word;
            call.behind = next + 1;
            return call;
        }
        if (word.starts_with("--")) {
            next += word == "--check-hash-based-pycs" ? 1 : 0;
            continue;
        }
        for (std::size_t i = 1; i < word.size(); ++i) {
            call.unbuffered = call.unbuffered || word[i] == 'u';
            const bool attached = i + 1 < word.size();
            if (kWithValue.find(word[i]) != std::string_view::npos) {
                next += attached ? 0 : 1;
                break;
            }
            if (word[i] == 'm' || word[i] == 'c') {
                const std::size_t at = attached ? next : next + 1;
                call.kind = at < words.size() ? (word[i] == 'm' ? Kind::kModule : Kind::kCode) : Kind::kNothing;
                call.target = attached ? word.substr(i + 1) : at < words.size() ? words[at] : "";
                call.behind = std::min(at + 1, words.size());
                return call;
            }
        }
    }
    call.behind = words.size();
    return call;
}

}  // namespace ddl::plan
