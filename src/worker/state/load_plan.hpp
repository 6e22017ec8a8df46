// Which checkpoint the ranks load, and who gets it from whom.
//
// Pure. Each rank makes an Offer, and rank 0 turns them into a LoadTask for each. Memory is preferred to a file of the
// same stamp. One rank at most reads the disk, a node receives at most once, and the senders double with each transfer.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "worker/state/format.hpp"

namespace ddl::worker {

// Where a rank hands out the checkpoint during one load.
struct Contact {
    std::uint64_t secret = 0;       // random, and known only through the store
    std::uint64_t socket_name = 0;  // random, and visible to its host
    std::uint64_t port = 0;
    std::string address;  // empty: the store's host
};

struct Offer {
    std::uint64_t node = 0;
    Stamp in_memory;
    Stamp on_disk;  // the newest that is not known to be damaged
    Contact contact;
};

struct LoadTask {
    std::uint64_t secret = 0;  // of the offer that this answers
    std::uint64_t run = 0;     // for what is saved from now on
    Stamp newest;
    bool from_disk = false;
    std::uint64_t source = 0;     // a rank; its own: it has the checkpoint, or reads it
    std::uint64_t receivers = 0;  // the number of other ranks whose source it is
    Contact contact;              // the source's
};

// Both by rank.
[[nodiscard]] std::vector<LoadTask> plan_load(const std::vector<Offer>& offers);

// Decoding ignores what follows the record.
[[nodiscard]] std::string encode_offer(const Offer& offer);
[[nodiscard]] std::optional<Offer> decode_offer(std::string_view bytes);
[[nodiscard]] std::string encode_task(const LoadTask& task);
[[nodiscard]] std::optional<LoadTask> decode_task(std::string_view bytes);

}  // namespace ddl::worker
