// The interface of the module ddlaunch-training.so (src/modules/training.cpp): the C++ training of `test --training`.
//
// The ddlaunch binary loads this module when it is started as a worker with `work-for-test training=DIRECTORY`. The
// training is a separate module because it links the whole worker library, which needs libm. README.md in this folder
// lists the lines that the training prints.
#pragma once

#include <cstdint>

namespace ddl::commands::training_test {

inline constexpr std::uint32_t kTrainingVersion = 1;
// After the restart, the training runs this many steps beyond the loaded snapshot. REPEATED_STEPS in torch_worker.py
// has the same value.
inline constexpr int kRepeatedSteps = 3;

struct TrainingTable {
    std::uint32_t version;
    // Trains with snapshots in `directory`, and returns the worker's exit code. In the first round it trains until a
    // signal or an error ends it.
    int (*train)(const char* directory);
};

}  // namespace ddl::commands::training_test
