#include "dataset.hpp"

#include <cerrno>
#include <cstring>
#include <fstream>
#include <sstream>
#include <stdexcept>

namespace digits {
namespace {

constexpr int kHeldOutEvery = 5;
constexpr int kDarkest = 16;

int next_number(std::istringstream& line, int highest) {
    int value = -1;
    char comma = 0;
    if (!(line >> value) || value < 0 || value > highest) {
        throw std::runtime_error("a number from 0 to " + std::to_string(highest) + " was expected");
    }
    line >> comma;
    return value;
}

Image parse_image(const std::string& text) {
    std::istringstream line(text);
    Image image;
    for (double& pixel : image.pixels) {
        pixel = next_number(line, kDarkest) / static_cast<double>(kDarkest);
    }
    image.digit = static_cast<std::size_t>(next_number(line, static_cast<int>(kClasses) - 1));
    return image;
}

}  // namespace

Dataset load_dataset(const std::string& path) {
    std::ifstream file(path);
    if (!file) {
        throw std::runtime_error("data file " + path + ": " + std::strerror(errno) + "; name it with --data");
    }
    Dataset data;
    std::string line;
    for (int number = 0; std::getline(file, line); ++number) {
        try {
            (number % kHeldOutEvery == 0 ? data.held_out : data.training).push_back(parse_image(line));
        } catch (const std::runtime_error& error) {
            throw std::runtime_error("data file " + path + ", line " + std::to_string(number + 1) + ": " +
                                     error.what());
        }
    }
    if (data.training.empty()) {
        throw std::runtime_error("data file " + path + ": no images to train on");
    }
    return data;
}

}  // namespace digits
