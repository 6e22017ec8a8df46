// Moves the data of collectives in place of NCCL's device code, if SIMULATED_GPU_EXCHANGE_FOLDER names a folder.
// Messages are files in that folder, which all test hosts share. A kernel thus ends only after those of its peers have
// begun, and a dead or frozen peer blocks it. The results are the simulation's own: they prove nothing about NCCL.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "nccl_layout.hpp"

namespace simulated_gpu {

using Bytes = std::vector<char>;

// One call of a collective, ncclSend or ncclRecv.
class Transfer {
public:
    struct Plan {
        Member member;
        bool is_collective = true;
        const void* input = nullptr;
        size_t input_size = 0;
        void* output = nullptr;
        size_t output_size = 0;
        std::vector<int> receivers;
        std::vector<int> senders;
        std::function<void(const std::vector<Bytes>&)> finish;  // gets the input of each sender
    };

    explicit Transfer(Plan plan) : plan_(std::move(plan)) {
    }

    // Sends in the first call, and returns true once the result is written. It never waits.
    // Without the exchange it returns true at once, and writes nothing.
    bool advance();
    // Fills the output with garbage, unless the result has been written.
    void abort() const;

private:
    void start();
    [[nodiscard]] std::string next_file(int sender, int receiver, const char* side) const;

    Plan plan_;
    bool started_ = false;
    bool finished_ = false;
    std::vector<std::string> awaited_files_;
};

bool is_exchange_enabled();

// The next kernel of the plan's communicator performs it.
void add_transfer(Transfer::Plan plan);
// For a call that NCCL has refused.
void drop_last_transfer(const void* device_communicator);
std::vector<Transfer> take_transfers(const void* device_communicator);

}  // namespace simulated_gpu
