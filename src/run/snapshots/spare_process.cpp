#include "run/snapshots/spare_process.hpp"

#include <unistd.h>

#include <cstdlib>

#include "base/concat.hpp"
#include "os/unix_socket.hpp"
#include "plan/worker_environment.hpp"
#include "state/training/record_offer.hpp"

namespace ddl::run {
namespace {

// The main function of ddl-spare. It first sets the workers' environment variables, because they hold the TLS key and
// name the network over which parts are copied.
void run_spare_server(const plan::LaunchPlan& plan, const state::SpareParts& parts, const wire::SpareCall& call,
                      const os::Fd& socket) try {
    for (const plan::Variable& variable : plan::worker_environment(plan, {}, {})) {
        ::setenv(variable.name.c_str(), variable.value.c_str(), 1);
    }
    const auto announce = [&socket](const std::string& contact) {
        static_cast<void>(os::send_whole(socket.get(), contact));
    };
    state::serve_as_spare(parts, call, announce, state::answer_for_records);
} catch (const std::exception& error) {
    static_cast<void>(os::send_whole(socket.get(), error.what()));
}

}  // namespace

SpareProcess::SpareProcess(Children& children, const plan::LaunchPlan& plan, PutNote put_note)
    : plan_(plan), put_note_(std::move(put_note)), helper_(children, [this](std::string_view text) { answer(text); }) {
}

void SpareProcess::begin_round(std::uint64_t generation) {
    generation_ = generation;
    helper_.stop();
}

void SpareProcess::on_call(const wire::JobNote& call, state::SpareParts parts) {
    const auto store = wire::decode_fields<wire::SpareCall>(call.text);
    if (!store || call.generation <= generation_) {
        return;
    }
    begin_round(call.generation);
    std::vector<int> descriptors;
    for (int place = Children::kFirstKept; auto& [name, fd] : parts.held) {
        descriptors.push_back(std::exchange(fd, place++));
    }
    const auto serve = [this, &parts, &store](const os::Fd& socket) {
        run_spare_server(plan_, parts, *store, socket);
    };
    if (const Result<void> started = helper_.start("ddl-spare", serve, descriptors); !started) {
        answer(started.error().message);
    }
}

// Publishes the helper's address, or an error text, as a note to the job. The key includes the agent's pid, because
// several agents on one host have the same node name.
void SpareProcess::answer(std::string_view text) {
    put_note_({concat({wire::kSpareContactPrefix, plan_.node_name, "/", std::to_string(::getpid())}), std::string(text),
               generation_});
}

}  // namespace ddl::run
