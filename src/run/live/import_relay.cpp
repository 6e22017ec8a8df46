#include "run/live/import_relay.hpp"

#include <chrono>
#include <utility>

#include "base/text.hpp"

namespace ddl::run {

ImportRelay::ImportRelay(net::Loop& loop, core::Node& node, int max_nodes, Send send)
    : node_(node),
      interval_(std::chrono::seconds(1) + std::chrono::milliseconds(max_nodes)),
      send_(std::move(send)),
      timer_(loop) {
}

// Takes the record that this node's workers have produced. A coordinator that is not the first node ignores its own
// record and waits for the first node's, because a spare must import everything again if it gets two that differ.
void ImportRelay::offer(const std::string& record, bool is_first_node) {
    if (is_first_node || !node_.coordinates()) {
        on_record({record});
        is_from_first_node_ = is_first_node;
    }
    if (is_first_node) {
        tell_coordinator(control::ImportRecord{record});
    }
}

void ImportRelay::await(Take take) {
    take_ = std::move(take);
    take_ ? ask_later() : timer_.cancel();
}

void ImportRelay::ask_later() {
    timer_.start(interval_, [this] {
        tell_coordinator(control::ImportRecordWanted{digest_});
        ask_later();
    });
}

void ImportRelay::tell_coordinator(control::Body body) {
    if (!node_.coordinates() && node_.chronicle().has_coordinator()) {
        send_(core::kRemoteCoordinator, {std::move(body)});
    }
}

// Answers a spare's poll. After a change of coordinator, a spare is about to be needed and must not start its imports
// again. So a record that did not come from the first node is sent only to spares that have no record yet.
void ImportRelay::on_wanted(core::Party from, const control::ImportRecordWanted& wanted) {
    if (!record_.empty() && wanted.known != digest_ && (is_from_first_node_ || wanted.known.empty())) {
        send_(from, {control::ImportRecord{record_}});
    }
}

void ImportRelay::on_record(const control::ImportRecord& record) {
    is_from_first_node_ = true;
    if (record.encoded == record_) {
        return;
    }
    record_ = record.encoded;
    digest_ = digest(record_);
    if (take_) {
        take_(record_);
    }
}

}  // namespace ddl::run
