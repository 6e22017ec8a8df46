// Sends the record of which modules a Python program imports to spare nodes. A spare has not yet run the program, and
// needs the record to preload those modules.
//
// LiveJob owns this object, and Preloader uses it. The round's first node sends its record to the coordinator, which
// the spares poll. The other nodes keep their own records, in case they become the coordinator. A record decides what
// code a preloader imports, so no record is sent in a job of several users.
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
    // Starts polling the coordinator, and calls `take` with each new record. Pass nullptr to stop.
    void await(Take take);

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
    bool is_from_first_node_ = false;  // Whether record_ came from the round's first node.
    net::Timer timer_;
};

}  // namespace ddl::run
