// What --checkpoint adds: the program's own checkpoints, one after each epoch, beside ddlaunch's snapshots.
//
// Snapshots need ddlaunch, and are removed when the training has finished. These files work under any launcher and
// stay, so a finished training can go on with more epochs. Without the flag, nothing is loaded or saved.
#pragma once

#include <sys/stat.h>

#include <chrono>
#include <cstdint>
#include <ddlaunch/state.hpp>
#include <string>

#include "model.hpp"
#include "single_file.hpp"

namespace digits {

class OwnCheckpoints {
public:
    // `path` is the value of --checkpoint. If it names a file (see single_file.hpp), new checkpoints go into PATH.d.
    OwnCheckpoints(ddlaunch::Round& round, const std::string& path)
        : path_(path),
          directory_(is_file(path) ? path + ".d" : path),
          rank_(round.world().rank),
          checkpoints_(round, directory_) {
        // Do not fail if the files were lost with their node, because a snapshot may still have the state.
        checkpoints_.allow_starting_over();
    }

    [[nodiscard]] const std::string& directory() const {  // empty without the flag
        return directory_;
    }

    // Returns the number of epochs that the newest checkpoint has done, or 0 if there is none. All ranks call it.
    std::uint64_t load(Numbers& parameters, Numbers& momentum, std::chrono::milliseconds timeout) {
        if (directory_.empty()) {
            return 0;
        }
        auto newest = checkpoints_.load(timeout);
        if (!newest) {
            if (rank_ == 0 && directory_ != path_) {
                save(read_single_file(path_, parameters, momentum), parameters, momentum);
            }
            // All ranks load what rank 0 has just saved, because the single file may exist only on its node.
            newest = checkpoints_.load(timeout);
        }
        if (!newest) {
            return 0;
        }
        newest->copy_to(parameters, momentum);
        return newest->step();
    }

    // Only rank 0 writes, and the other ranks do not wait for it.
    void save(std::uint64_t epochs, const Numbers& parameters, const Numbers& momentum) {
        if (!directory_.empty()) {
            checkpoints_.save(epochs, parameters, momentum);
        }
    }

private:
    static bool is_file(const std::string& path) {
        struct stat found {};
        return ::stat(path.c_str(), &found) == 0 && S_ISREG(found.st_mode);
    }

    std::string path_;
    std::string directory_;
    int rank_;
    ddlaunch::Checkpoints checkpoints_;
};

}  // namespace digits
