#include "sim/blame_texts.hpp"

#include <sstream>

namespace ddl::sim::blame {

std::string traceback(const Exception& error, int depth) {
    const std::string in_torch = "  File \"/venv/lib/python3.11/site-packages/torch/";
    std::string text =
        "Traceback (most recent call last):\n  File \"/job/train.py\", line 90, in <module>\n    main()\n";
    for (int i = 0; i < depth; ++i) {
        text +=
            in_torch + "nn/modules/module.py\", line 1786, in _call_impl\n    return forward_call(*args, **kwargs)\n";
    }
    if (error.is_from_collective) {
        text += in_torch + "distributed/distributed_c10d.py\", line 2942, in all_reduce\n    work.wait()\n";
    } else {
        text += "  File \"/job/data.py\", line 12, in prepare\n    return convert(item)\n           ^^^^^^^^^^^^^\n";
    }
    return text + error.type + ": " + error.text + "\n";
}

std::string with_rank(const std::string& text, int rank) {
    std::istringstream lines(text);
    std::string marked;
    for (std::string line; std::getline(lines, line);) {
        marked += line.empty() ? "\n" : "[rank" + std::to_string(rank) + "]: " + line + "\n";
    }
    return marked;
}

std::string log_line(Logger logger, const std::string& level, const std::string& text) {
    switch (logger) {
        case Logger::kBasic:
            return level + ":train:" + text + "\n";
        case Logger::kDated:
            return "[2026-03-21 02:07:08,412][train][" + level + "] - " + text + "\n";
        case Logger::kLoguru:
            return "\x1b[32m2026-03-21 02:07:08.412\x1b[0m | " + level + " | __main__:main:71 - " + text + "\n";
        default:
            return text + "\n";
    }
}

std::string c10_log_line(int rank, char level, const std::string& file, const std::string& text) {
    return "[rank" + std::to_string(rank) + "]:[" + level + "321 02:07:08.958978410 " + file + ":695] " + text + "\n";
}

std::string terminate_text(const std::string& type, const std::string& what) {
    return "terminate called after throwing an instance of '" + type + "'\n  what():  " + what + "\n";
}

std::string watchdog_text(int rank, const std::string& what) {
    std::string text = "[PG ID 0 PG GUID 0(default_pg) Rank " + std::to_string(rank) +
                       "] Process group watchdog thread terminated with exception: " + what +
                       "\nException raised from run at /pytorch/torch/csrc/distributed/c10d/ProcessGroupNCCL.cpp:2063 "
                       "(most recent call first):\n";
    for (int frame = 0; frame < 9; ++frame) {
        text += "frame #" + std::to_string(frame) + ": <unknown function> + 0xe32e33 (0x7fef5aed7e33 in libc10.so)\n";
    }
    return c10_log_line(rank, 'E', "ProcessGroupNCCL.cpp", text) + terminate_text("c10::DistBackendError", text);
}

}  // namespace ddl::sim::blame
