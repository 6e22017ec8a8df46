// Reads a checkpoint that is one file, not a directory, so that a training that wrote one can go on.
#pragma once

#include <cstdint>
#include <fstream>
#include <stdexcept>
#include <string_view>

#include "model.hpp"

namespace digits {

// Returns the number of epochs done.
inline std::uint64_t read_single_file(const std::string& path, Numbers& parameters, Numbers& momentum) {
    struct {
        std::uint64_t magic, epochs;
        double parameters[kParameters], momentum[kParameters];
        std::uint64_t checksum;
    } saved{};
    std::ifstream file(path, std::ios::binary);
    const bool whole = file.read(reinterpret_cast<char*>(&saved), sizeof saved) && file.peek() < 0;
    std::uint64_t hash = 0xcbf29ce484222325ULL;  // FNV-1a
    for (const char byte : std::string_view(reinterpret_cast<char*>(&saved), sizeof saved - sizeof hash)) {
        hash = (hash ^ static_cast<unsigned char>(byte)) * 0x100000001b3ULL;
    }
    if (!whole || hash != saved.checksum) {
        throw std::runtime_error("checkpoint " + path + ": not a whole one of this program; remove it to start anew");
    }
    parameters.assign(saved.parameters, saved.parameters + kParameters);
    momentum.assign(saved.momentum, saved.momentum + kParameters);
    return saved.epochs;
}

}  // namespace digits
