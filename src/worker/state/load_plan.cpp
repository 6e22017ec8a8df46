#include "worker/state/load_plan.hpp"

#include <algorithm>
#include <map>

#include "base/concat.hpp"
#include "wire/words.hpp"

namespace ddl::worker {
namespace {

using wire::encode_words;
using wire::word_at;

constexpr std::string_view kCurrent = "+";  // behind a record, where release 0.2.0 does not look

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

// `bytes`: of an offer or a task, from the end of the mark on.
std::string_view behind(const Contact& contact, std::string_view bytes) {
    return bytes.substr(8 * wire::kWordBytes + encode_contact(contact).size());
}

}  // namespace

std::vector<LoadTask> plan_load(const std::vector<Offer>& offers, const LoadRules& rules) {
    const LoadChoice choice = choose_among(offers, rules);
    std::vector<std::size_t> senders;
    std::map<std::uint64_t, std::size_t> sender_on;  // by node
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
    const Holdings& has = offer.holdings;
    return concat({wire::encode_mark(has.mark), encode_words({offer.node, has.training}), encode_stamp(has.in_memory),
                   encode_stamp(has.on_disk), encode_contact(offer.contact), offer.is_current ? kCurrent : ""});
}

std::optional<Offer> decode_offer(std::string_view bytes) {
    const auto mark = wire::decode_mark(bytes);
    const auto contact = contact_at(bytes, wire::kMarkWords + 8);
    if (!mark || !contact) {
        return std::nullopt;
    }
    bytes.remove_prefix(wire::kMarkBytes);
    return Offer{word_at(bytes, 0),
                 {stamp_at(bytes, 2), stamp_at(bytes, 5), word_at(bytes, 1), *mark},
                 *contact,
                 behind(*contact, bytes).starts_with(kCurrent)};
}

std::string encode_task(const LoadTask& task) {
    return concat(
        {wire::encode_mark(task.mark), encode_stamp(task.newest),
         encode_words({task.secret, task.from_disk ? 1U : 0U, task.source, task.receivers, task.error.size()}),
         encode_contact(task.contact), task.error, task.are_all_current ? kCurrent : ""});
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
    return LoadTask{word(3),      stamp_at(bytes, 0),
                    word(4) == 1, word(5),
                    word(6),      *contact,
                    *mark,        std::string(rest.substr(0, word(7))),
                    {},           rest.substr(word(7)).starts_with(kCurrent)};
}

}  // namespace ddl::worker
