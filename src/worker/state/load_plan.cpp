#include "worker/state/load_plan.hpp"

#include <algorithm>
#include <map>

#include "wire/words.hpp"

namespace ddl::worker {
namespace {

using wire::encode_words;
using wire::word_at;

LoadTask choose_newest(const std::vector<Offer>& offers) {
    Stamp in_memory;
    Stamp on_disk;
    for (const Offer& offer : offers) {
        in_memory = std::max(in_memory, offer.in_memory);
        on_disk = std::max(on_disk, offer.on_disk);
    }
    LoadTask task;
    task.newest = std::max(in_memory, on_disk);
    task.from_disk = on_disk > in_memory;
    // Only files raise it. Copies in memory can all be lost, and a later round must not fall below an earlier one.
    task.run = std::max(on_disk.run + 1, in_memory.run);
    return task;
}

std::string encode_stamp(const Stamp& stamp) {
    return encode_words({stamp.run, stamp.generation, stamp.step});
}

Stamp stamp_at(std::string_view bytes, std::size_t index) {
    return {word_at(bytes, index), word_at(bytes, index + 1), word_at(bytes, index + 2)};
}

std::string encode_contact(const Contact& contact) {
    return encode_words({contact.secret, contact.socket_name, contact.port, contact.address.size()}) + contact.address;
}

std::optional<Contact> contact_at(std::string_view bytes, std::size_t index) {
    const std::size_t address = (index + 4) * wire::kWordBytes;
    if (bytes.size() < address || bytes.size() - address < word_at(bytes, index + 3)) {
        return std::nullopt;
    }
    return Contact{word_at(bytes, index), word_at(bytes, index + 1), word_at(bytes, index + 2),
                   std::string(bytes.substr(address, word_at(bytes, index + 3)))};
}

}  // namespace

std::vector<LoadTask> plan_load(const std::vector<Offer>& offers) {
    const LoadTask common = choose_newest(offers);
    std::vector<std::size_t> senders;
    std::map<std::uint64_t, std::size_t> sender_on;  // by node
    for (std::size_t rank = 0; rank < offers.size(); ++rank) {
        const Offer& offer = offers[rank];
        const bool has_it =
            common.from_disk ? offer.on_disk == common.newest && senders.empty() : offer.in_memory == common.newest;
        if (has_it && sender_on.emplace(offer.node, rank).second) {
            senders.push_back(rank);
        }
    }
    std::vector<LoadTask> tasks(offers.size(), common);
    std::size_t idle = senders.size();  // of those who had it when this wave of transfers began
    for (std::size_t rank = 0; rank < offers.size(); ++rank) {
        const auto [local, first_on_node] = sender_on.emplace(offers[rank].node, rank);
        std::size_t source = local->second;
        if (first_on_node) {
            source = senders[--idle];
            senders.push_back(rank);
            idle = idle == 0 ? senders.size() : idle;
        }
        tasks[rank].secret = offers[rank].contact.secret;
        tasks[rank].source = source;
        tasks[rank].contact = offers[source].contact;
        tasks[source].receivers += source == rank ? 0 : 1;
    }
    return tasks;
}

std::string encode_offer(const Offer& offer) {
    return encode_words({offer.node}) + encode_stamp(offer.in_memory) + encode_stamp(offer.on_disk) +
           encode_contact(offer.contact);
}

std::optional<Offer> decode_offer(std::string_view bytes) {
    const auto contact = contact_at(bytes, 7);
    if (!contact) {
        return std::nullopt;
    }
    return Offer{word_at(bytes, 0), stamp_at(bytes, 1), stamp_at(bytes, 4), *contact};
}

std::string encode_task(const LoadTask& task) {
    return encode_words({task.secret, task.run}) + encode_stamp(task.newest) +
           encode_words({task.from_disk ? 1U : 0U, task.source, task.receivers}) + encode_contact(task.contact);
}

std::optional<LoadTask> decode_task(std::string_view bytes) {
    const auto contact = contact_at(bytes, 8);
    const auto word = [bytes](std::size_t index) {
        return word_at(bytes, index);
    };
    if (!contact || word(5) > 1) {
        return std::nullopt;
    }
    return LoadTask{word(0), word(1), stamp_at(bytes, 2), word(5) == 1, word(6), word(7), *contact};
}

}  // namespace ddl::worker
