// Brings the record of a Python program's imports to the nodes that have had no round, so that spares can preload.
//
// Owned by LiveJob, and used by Preloader. The round's first node gives its record to the coordinator, and spares ask
// there now and then. The other nodes keep theirs, in case they take over. A record chooses what a preloader imports,
// so none travels in a job of several users.
#pragma once

#include <functional>
#include <string>

#include "core/live/envelope.hpp"
#include "core/node.hpp"
#include "net/timer.hpp"

namespace ddl::run {

class ImportRelay {
public:
    using Send = std::function<void(core::Party, control::Message)>;
    using Take = std::function<void(const std::string& record)>;

    ImportRelay(net::Loop& loop, core::Node& node, int max_nodes, Send send);

    void offer(const std::string& record, bool is_first_node);
    void await(Take take);  // it is called for each new record; nullptr: no longer

    void on_wanted(core::Party from, const control::ImportRecordWanted& wanted);
    void on_record(const control::ImportRecord& record);

private:
    void ask_later();
    void tell_coordinator(control::Body body);

    core::Node& node_;
    Duration interval_;
    Send send_;
    Take take_;
    std::string record_;
    std::string digest_;
    bool is_from_first_node_ = false;  // of record_
    net::Timer timer_;
};

}  // namespace ddl::run
