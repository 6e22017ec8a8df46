#include "options.hpp"

#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstdlib>
#include <stdexcept>

namespace digits {
namespace {

std::string beside_program(const std::string& name) {
    char program[PATH_MAX] = "";
    const std::string path = ::readlink("/proc/self/exe", program, sizeof program - 1) > 0 ? program : "";
    const std::string folder = path.substr(0, path.rfind('/') + 1);
    const std::string beside = folder + name;
    const std::string installed = folder + "../share/ddlaunch/" + name;
    return ::access(beside.c_str(), F_OK) != 0 && ::access(installed.c_str(), F_OK) == 0 ? installed : beside;
}

int whole_number(const std::string& flag, const std::string& text, int least) {
    char* end = nullptr;
    errno = 0;
    const long value = std::strtol(text.c_str(), &end, 10);
    if (errno != 0 || end == text.c_str() || *end != '\0' || value < least || value > 1'000'000'000) {
        throw std::invalid_argument(flag + ": \"" + text + "\" is not a whole number from " + std::to_string(least));
    }
    return static_cast<int>(value);
}

double fraction(const std::string& flag, const std::string& text, double below) {
    char* end = nullptr;
    const double value = std::strtod(text.c_str(), &end);
    if (end == text.c_str() || *end != '\0' || !(value >= 0) || !(value < below)) {
        throw std::invalid_argument(flag + ": \"" + text + "\" is not a number from 0 to below " +
                                    std::to_string(below));
    }
    return value;
}

}  // namespace

Options parse_options(int argc, char** argv) {
    Options options;
    options.data = beside_program("digits.csv");
    for (int i = 1; i < argc && !options.help; ++i) {
        const std::string word = argv[i];
        const std::string flag = word.substr(0, word.find('='));
        const auto value = [&]() -> std::string {
            if (flag == word && ++i == argc) {
                throw std::invalid_argument(flag + ": a value is missing");
            }
            return flag == word ? argv[i] : word.substr(flag.size() + 1);
        };
        if (word == "-h" || word == "--help") {
            options.help = true;
        } else if (flag == "--data") {
            options.data = value();
        } else if (flag == "--checkpoint") {
            options.checkpoint = value();
        } else if (flag == "--loss-log") {
            options.loss_log = value();
        } else if (flag == "--epochs") {
            options.epochs = whole_number(flag, value(), 1);
        } else if (flag == "--batch") {
            options.batch = whole_number(flag, value(), 1);
        } else if (flag == "--threads") {
            options.threads = whole_number(flag, value(), 1);
        } else if (flag == "--step-delay-ms") {
            options.step_delay_ms = whole_number(flag, value(), 0);
        } else if (flag == "--timeout-ms") {
            options.timeout_ms = whole_number(flag, value(), 1);
        } else if (flag == "--rate") {
            options.rate = fraction(flag, value(), 100);
        } else if (flag == "--momentum") {
            options.momentum = fraction(flag, value(), 1);
        } else {
            throw std::invalid_argument(flag + ": unknown flag; see --help");
        }
    }
    return options;
}

std::string usage() {
    return "digits: trains a small network on 8x8 images of handwritten digits, data-parallel over all ranks\n"
           "  --data FILE          images (default: digits.csv beside the program, or in ../share/ddlaunch)\n"
           "  --checkpoint DIR     written by rank 0 after each epoch; training goes on from it\n"
           "                       or from a newer snapshot in DIR/snapshots\n"
           "  --loss-log FILE      one JSON line for each epoch, written by rank 0\n"
           "  --epochs N           default 30\n"
           "  --batch N            images of one step over all ranks, default 64\n"
           "  --rate X             learning rate, default 0.2\n"
           "  --momentum X         default 0.9\n"
           "  --threads N          threads of each rank, default 1\n"
           "  --step-delay-ms N    sleep after each step, to have time to break something\n"
           "  --timeout-ms N       limit of one exchange with the other ranks, default 60000\n";
}

}  // namespace digits
