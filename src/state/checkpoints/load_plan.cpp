#include "state/checkpoints/load_plan.hpp"

#include <algorithm>
#include <map>

#include "base/concat.hpp"
#include "wire/word_codec.hpp"
#include "wire/words.hpp"

namespace ddl::state {
namespace {

using wire::encode_words;
using wire::word_at;

// This suffix of an encoded offer or task marks a release after 0.2.0. Release 0.2.0 ignores trailing bytes.
constexpr std::string_view kCurrent = "+";
// This suffix replaces kCurrent if Contact::named_address follows. Release 0.3.0 reads only the "+".
constexpr std::string_view kNamedAddress = "+@";

LoadChoice choose_among(const std::vector<Offer>& offers, const LoadRules& rules) {
    std::vector<Holdings> holdings(offers.size());
    std::transform(offers.begin(), offers.end(), holdings.begin(), [](const Offer& offer) { return offer.holdings; });
    return choose_state(holdings, rules);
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

// Returns the bytes that follow the contact in an encoded offer or task. `bytes` must start right after the record's
// CheckpointMark.
std::string_view behind(const Contact& contact, std::string_view bytes) {
    return bytes.substr(8 * wire::kWordBytes + encode_contact(contact).size());
}

// Encodes the optional fields at the end of an offer or task, which release 0.2.0 neither writes nor reads.
std::string encode_additions(bool is_current, const Contact& contact) {
    if (!is_current) {
        return {};
    }
    return contact.named_address.empty() ? std::string(kCurrent)
                                         : concat({kNamedAddress, wire::encode_fields(contact.named_address)});
}

Contact with_named_address(Contact contact, std::string_view additions) {
    if (additions.starts_with(kNamedAddress)) {
        contact.named_address = wire::decode_fields<std::string>(additions.substr(kNamedAddress.size())).value_or("");
    }
    return contact;
}

}  // namespace

std::vector<LoadTask> plan_load(const std::vector<Offer>& offers, const LoadRules& rules) {
    const LoadChoice choice = choose_among(offers, rules);
    std::vector<std::size_t> senders;
    std::map<std::uint64_t, std::size_t> sender_on;  // maps each node to the rank that supplies its other ranks
    for (std::size_t rank = 0; rank < offers.size(); ++rank) {
        const Offer& offer = offers[rank];
        const bool has_it = rank == choice.reader || (!choice.from_disk && offer.holdings.in_memory == choice.newest);
        if (has_it && sender_on.emplace(offer.node, rank).second) {
            senders.push_back(rank);
        }
    }
    const bool are_all_current = std::ranges::all_of(offers, &Offer::is_current);
    std::vector<LoadTask> tasks(
        offers.size(), {0, choice.newest, choice.from_disk, 0, 0, {}, choice.mark, choice.error, {}, are_all_current});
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
    return concat({wire::encode_mark(has.mark), encode_words({offer.node, has.training}), encode_stamp(has.in_memory),
                   encode_stamp(has.on_disk), encode_contact(offer.contact),
                   encode_additions(offer.is_current, offer.contact)});
}

std::optional<Offer> decode_offer(std::string_view bytes) {
    const auto mark = wire::decode_mark(bytes);
    const auto contact = contact_at(bytes, wire::kMarkWords + 8);
    if (!mark || !contact) {
        return std::nullopt;
    }
    bytes.remove_prefix(wire::kMarkBytes);
    const std::string_view additions = behind(*contact, bytes);
    return Offer{word_at(bytes, 0),
                 {stamp_at(bytes, 2), stamp_at(bytes, 5), word_at(bytes, 1), *mark},
                 with_named_address(*contact, additions),
                 additions.starts_with(kCurrent)};
}

std::string encode_task(const LoadTask& task) {
    return concat(
        {wire::encode_mark(task.mark), encode_stamp(task.newest),
         encode_words({task.secret, task.from_disk ? 1U : 0U, task.source, task.receivers, task.error.size()}),
         encode_contact(task.contact), task.error, encode_additions(task.are_all_current, task.contact)});
}

std::optional<LoadTask> decode_task(std::string_view bytes) {
    const auto mark = wire::decode_mark(bytes);
    const auto contact = contact_at(bytes, wire::kMarkWords + 8);
    if (!mark || !contact) {
        return std::nullopt;
    }
    bytes.remove_prefix(wire::kMarkBytes);
    const auto word = [bytes](std::size_t index) {
        return word_at(bytes, index);
    };
    const std::string_view rest = behind(*contact, bytes);
    if (word(4) > 1 || word(7) > rest.size()) {
        return std::nullopt;
    }
    const std::string_view additions = rest.substr(word(7));
    return LoadTask{word(3),      stamp_at(bytes, 0),
                    word(4) == 1, word(5),
                    word(6),      with_named_address(*contact, additions),
                    *mark,        std::string(rest.substr(0, word(7))),
                    {},           additions.starts_with(kCurrent)};
}

}  // namespace ddl::state
