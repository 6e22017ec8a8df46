#include "state/checkpoints/load_plan.hpp"

#include <algorithm>
#include <map>

#include "base/concat.hpp"
#include "ddlaunch/version.h"
#include "wire/word_codec.hpp"
#include "wire/words.hpp"

namespace ddl::state {
namespace {

using wire::encode_words;
using wire::word_at;

// Each offer begins with this line, because ranks of different releases cannot read each other's offers and tasks.
constexpr std::string_view kOfferHeading =
    "checkpoint offer of a rank with the library of ddlaunch " DDLAUNCH_VERSION "\n";

LoadChoice choose_among(const std::vector<Offer>& offers, const LoadRules& rules) {
    if (const auto other = std::ranges::find_if(offers, &Offer::is_of_other_release); other != offers.end()) {
        return {.newest = {},
                .error = concat({"rank ", std::to_string(other - offers.begin()),
                                 " has another release of ddlaunch's library than rank 0, which has " DDLAUNCH_VERSION
                                 ": use the same release on all nodes"})};
    }
    std::vector<Holdings> holdings(offers.size());
    std::transform(offers.begin(), offers.end(), holdings.begin(), [](const Offer& offer) { return offer.holdings; });
    return choose_state(holdings, rules);
}

std::string encode_contact(const Contact& contact) {
    return encode_words({contact.secret, contact.socket_name, contact.port}) +
           wire::encode_fields(std::vector{contact.address, contact.named_address});
}

// Decodes the contact that begins at the byte `start` of an offer or task.
std::optional<Contact> contact_at(std::string_view bytes, std::size_t start) {
    const std::size_t numbers_end = start + 3 * wire::kWordBytes;
    const auto addresses =
        wire::decode_fields<std::vector<std::string>>(bytes.substr(std::min(numbers_end, bytes.size())));
    if (!addresses || addresses->size() != 2) {
        return std::nullopt;
    }
    bytes.remove_prefix(start);
    return Contact{word_at(bytes, 0), word_at(bytes, 1), word_at(bytes, 2), addresses->front(), addresses->back()};
}

}  // namespace

std::vector<LoadTask> plan_load(const std::vector<Offer>& offers, const LoadRules& rules) {
    const LoadChoice choice = choose_among(offers, rules);
    std::vector<std::size_t> senders{choice.reader};
    // This maps each node to the rank that supplies the node's other ranks.
    std::map<std::uint64_t, std::size_t> sender_on{{offers[choice.reader].node, choice.reader}};
    std::vector<LoadTask> tasks(offers.size(), {0, choice.newest, 0, 0, {}, choice.mark, choice.error, {}});
    tasks.front().warning = choice.warning;
    // The transfers between nodes happen in waves. In each wave, every node that has the checkpoint sends it to one
    // more node. `idle` counts the senders that have no receiver yet in the current wave.
    std::size_t idle = senders.size();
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
    const Holdings& has = offer.holdings;
    return concat({kOfferHeading, wire::encode_mark(has.mark), encode_words({offer.node, has.training}),
                   encode_stamp(has.on_disk), encode_contact(offer.contact)});
}

std::optional<Offer> decode_offer(std::string_view bytes) {
    if (!bytes.starts_with(kOfferHeading)) {
        return Offer{0, {}, {}, true};
    }
    bytes.remove_prefix(kOfferHeading.size());
    const auto mark = wire::decode_mark(bytes);
    const auto contact = contact_at(bytes, wire::kMarkBytes + (2 + kStampWords) * wire::kWordBytes);
    if (!mark || !contact) {
        return std::nullopt;
    }
    bytes.remove_prefix(wire::kMarkBytes);
    return Offer{word_at(bytes, 0), {stamp_at(bytes, 2), word_at(bytes, 1), *mark}, *contact};
}

std::string encode_task(const LoadTask& task) {
    return concat({wire::encode_mark(task.mark), encode_words({task.secret, task.source, task.receivers}),
                   encode_stamp(task.newest), wire::encode_fields(task.error), encode_contact(task.contact)});
}

std::optional<LoadTask> decode_task(std::string_view bytes) {
    constexpr std::size_t kNumbersEnd = wire::kMarkBytes + (3 + kStampWords) * wire::kWordBytes;
    const auto mark = wire::decode_mark(bytes);
    const auto error = wire::decode_fields<std::string>(bytes.substr(std::min(kNumbersEnd, bytes.size())));
    const auto contact = error ? contact_at(bytes, kNumbersEnd + wire::kWordBytes + error->size()) : std::nullopt;
    if (!mark || !contact) {
        return std::nullopt;
    }
    bytes.remove_prefix(wire::kMarkBytes);
    return LoadTask{
        word_at(bytes, 0), stamp_at(bytes, 3), word_at(bytes, 1), word_at(bytes, 2), *contact, *mark, *error, {}};
}

}  // namespace ddl::state
