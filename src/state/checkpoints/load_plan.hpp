// Plans how the chosen checkpoint is distributed: which rank receives it from which other rank.
//
// This code does no I/O. Each rank sends an Offer, and rank 0 turns the offers into one LoadTask for each rank. One
// rank reads the disk, and each node receives the checkpoint over the network at most once. A node that has received it
// sends it on, so the number of senders doubles with each wave of transfers.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "state/checkpoints/load_choice.hpp"
#include "state/peers/contact.hpp"

namespace ddl::state {

struct Offer {
    std::uint64_t node = 0;
    Holdings holdings;
    Contact contact;
    // If this is true, the rank's library is of another release than rank 0's, and the other members are unknown.
    bool is_of_other_release = false;
};

struct LoadTask {
    // The secret from the Offer that this task answers.
    std::uint64_t secret = 0;
    Stamp newest;
    // The rank from which to fetch the checkpoint. If it is this rank, it reads the file.
    std::uint64_t source = 0;
    // The number of other ranks that fetch the checkpoint from this rank.
    std::uint64_t receivers = 0;
    // How to connect to the rank `source`.
    Contact contact;
    wire::CheckpointMark mark;
    std::string error;    // if not empty, the load fails with this message
    std::string warning;  // a warning to print; only rank 0's task has one
};

// Chooses the checkpoint, and returns each rank's task. `offers` and the result are both indexed by rank.
[[nodiscard]] std::vector<LoadTask> plan_load(const std::vector<Offer>& offers, const LoadRules& rules);

// These functions convert offers and tasks to and from bytes. The decoders ignore unknown bytes at the end.
[[nodiscard]] std::string encode_offer(const Offer& offer);
[[nodiscard]] std::optional<Offer> decode_offer(std::string_view bytes);
[[nodiscard]] std::string encode_task(const LoadTask& task);
[[nodiscard]] std::optional<LoadTask> decode_task(std::string_view bytes);

}  // namespace ddl::state
