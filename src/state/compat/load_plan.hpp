// Who gets the chosen checkpoint from whom.
//
// Pure. Each rank makes an Offer, and rank 0 turns them into a LoadTask for each. One rank at most reads the disk, a
// node receives at most once, and the senders double with each transfer.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "state/compat/load_choice.hpp"
#include "state/peers/contact.hpp"

namespace ddl::state {

struct Offer {
    std::uint64_t node = 0;
    Holdings holdings;
    Contact contact;
    bool is_current = true;  // false: from release 0.2.0
};

struct LoadTask {
    std::uint64_t secret = 0;  // of the offer that this answers
    Stamp newest;
    bool from_disk = false;
    std::uint64_t source = 0;     // a rank; its own: it has the checkpoint, or reads it
    std::uint64_t receivers = 0;  // the number of other ranks whose source it is
    Contact contact;              // the source's
    wire::CheckpointMark mark;
    std::string error;    // why the load fails
    std::string warning;  // only for rank 0
    bool are_all_current = true;
};

// Both by rank.
[[nodiscard]] std::vector<LoadTask> plan_load(const std::vector<Offer>& offers, const LoadRules& rules);

// Decoding ignores what follows the record.
[[nodiscard]] std::string encode_offer(const Offer& offer);
[[nodiscard]] std::optional<Offer> decode_offer(std::string_view bytes);
[[nodiscard]] std::string encode_task(const LoadTask& task);
[[nodiscard]] std::optional<LoadTask> decode_task(std::string_view bytes);

}  // namespace ddl::state
