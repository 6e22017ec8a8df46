// Reads a checkpoint that is one file, not a directory, so that a training that wrote one can go on.
#pragma once

#include <cstdint>
#include <fstream>
#include <stdexcept>
#include <string>

#include "checksum.hpp"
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
    if (!whole || checksum_of(&saved, sizeof saved - sizeof saved.checksum) != saved.checksum) {
        throw std::runtime_error("checkpoint " + path + ": not a whole one of this program; remove it to start anew");
    }
    parameters.assign(saved.parameters, saved.parameters + kParameters);
    momentum.assign(saved.momentum, saved.momentum + kParameters);
    return saved.epochs;
}

}  // namespace digits
