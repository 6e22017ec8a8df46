#include "run/mpi/mpi_round.hpp"

#include <fcntl.h>
#include <sys/socket.h>

#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <utility>

#include "os/fd_pair.hpp"
#include "os/host.hpp"
#include "os/leftovers.hpp"
#include "os/own_program.hpp"
#include "os/unix_socket.hpp"
#include "plan/mpi_variables.hpp"
#include "run/mpi/pmix_server.hpp"

namespace ddl::run {
namespace {

using MpiKind = wire::MpiRecord::Kind;

// How long the MPI setup may take. All agents begin a round at the same time, so an agent that has not taken part after
// this long is assumed not to serve MPI.
constexpr auto kMpiStartLimit = std::chrono::seconds(30);
constexpr auto kSlowInit = std::chrono::seconds(60);
constexpr int kWorldNameBytes = 8;

}  // namespace

MpiRound::MpiRound(Children& children, const plan::LaunchPlan& plan, const wire::Assignment& round,
                   std::string directory, std::vector<std::string> environment, Callbacks callbacks)
    : children_(children),
      plan_(plan),
      first_rank_(round.base_rank),
      world_size_(round.world_size),
      directory_(std::move(directory)),
      environment_(std::move(environment)),
      callbacks_(std::move(callbacks)),
      timer_(children.loop()),
      store_(children.loop(), round.serves_store ? "127.0.0.1" : round.master_addr, round.master_port, plan.store_key),
      key_prefix_("/ddlaunch/mpi/" + std::to_string(round.generation.number()) + "/"),
      nodes_(round.group_world_size),
      pmi_(static_cast<std::size_t>(plan.workers)),
      pmix_variables_(static_cast<std::size_t>(plan.workers)) {
    if (Result<void> made = os::make_mpi_directory(directory_); !made) {
        finish_start(std::move(made));
        return;
    }
    timer_.start(kMpiStartLimit, [this] {
        finish_start(
            fail(world_ ? "libpmix has not started within 30 s"
                        : "MPI setup waited 30 s for the other nodes; each needs the same --mpi, a program linked "
                          "with MPI, and a ddlaunch version that supports --mpi"));
    });
    std::string records = wire::encode_record({MpiKind::kNode, first_rank_, plan.workers, os::host_name()});
    if (plan.task) {
        records += describe_task(*plan.task);
    }
    // The first node names the MPI world. The name is random, because it acts as a password for PMIx clients.
    if (first_rank_ == 0) {
        records += wire::encode_record({MpiKind::kName, 0, 0, "ddlaunch-" + os::random_hex(kWorldNameBytes)});
    }
    if (round.group_world_size == 1) {
        on_layout(records);
        return;
    }
    exchange(std::move(records));
}

MpiRound::~MpiRound() {
    if (pmix_process_) {
        pmix_process_->kill(SIGKILL);
        // Wait for the process to end, so that it cannot create a file after the directory has been removed.
        pmix_process_->wait(std::chrono::milliseconds(100));
    }
    os::remove_mpi_directory(directory_);
}

// The socket is opened before the others hear of it, so they never have to try again.
std::string MpiRound::describe_task(const plan::TaskPlace& task) {
    std::string socket;
    if (plan_.mpi.pmix && task.local_rank == 0) {
        socket = directory_ + "/agents";
        pmix_listener_ = os::listen_at(socket).value_or(os::Fd());
    }
    return wire::encode_record({MpiKind::kTask, first_rank_, task.node, socket});
}

// Does an all-gather of `records` between the agents. It uses the workers' store, so no new port is needed. The result
// is read in a second call, because the store would answer a Get in the same call before the barrier is passed.
void MpiRound::exchange(std::string records) {
    if (records.size() > wire::kMaxValueBytes) {
        on_exchanged(fail("this node has more than " + std::to_string(wire::kMaxValueBytes) + " bytes to send"));
        return;
    }
    const std::string key = key_prefix_ + std::to_string(exchanges_++);
    store_.call({wire::op::Append{key, std::move(records)}, wire::op::Barrier{key + "/barrier", nodes_}},
                [this, key](const Result<std::string>& passed) {
                    passed ? store_.call({wire::op::Get{key}}, [this](const auto& all) { on_exchanged(all); })
                           : on_exchanged(passed);
                });
}

void MpiRound::on_exchanged(const Result<std::string>& records) {
    if (!world_) {
        records ? on_layout(*records) : finish_start(unexpected(records.error()));
        return;
    }
    records ? world_->on_exchanged(*records) : world_->on_exchange_failed(records.error().message);
    perform_effects();
}

void MpiRound::on_layout(const std::string& records) {
    const Result<std::vector<wire::MpiRecord>> all = wire::decode_records(records);
    Result<core::MpiLayout> layout = all ? core::make_mpi_layout(*all, first_rank_) : unexpected(all.error());
    if (!layout || layout->size() != world_size_ || layout->here().workers != plan_.workers) {
        finish_start(fail(layout ? "the nodes disagree about the number of ranks" : layout.error().message));
        return;
    }
    world_.emplace(*layout);
    if (!plan_.mpi.pmix) {
        finish_start({});
        return;
    }
    const std::vector<core::MpiMachine> machines = layout->machines();
    const core::MpiMachine& machine = machines[core::machine_of(machines, first_rank_)];
    const bool is_first = machine.ranks.front() == first_rank_;
    if (Result<void> started = is_first ? start_pmix(records) : join_pmix(machine.pmix_socket); !started) {
        finish_start(std::move(started));
    }
}

Result<void> MpiRound::join_pmix(const std::string& socket) {
    os::Fd connection = os::connect_to_own_user(socket);
    if (!connection || ::fcntl(connection.get(), F_SETFL, O_NONBLOCK) != 0) {
        return fail("cannot reach the PMIx process of this node's first task at " + socket + ": " +
                    std::strerror(errno) + "; the tasks of a node must share that directory");
    }
    listen_to_pmix(std::move(connection));
    return {};
}

void MpiRound::listen_to_pmix(os::Fd socket) {
    pmix_ = std::make_unique<net::Stream>(
        children_.loop(), std::move(socket), [this](std::string_view bytes) { on_pmix(bytes); },
        [this] { on_pmix_lost("the PMIx process has ended"); });
}

Result<void> MpiRound::start_pmix(const std::string& records) {
    Result<os::SocketPair> sockets = os::make_socket_pair(SOCK_STREAM);
    if (!sockets) {
        return unexpected(sockets.error());
    }
    // Send the records before spawning the process. If the process failed first, the write would fail and close the
    // stream, and the process's error message would be lost.
    listen_to_pmix(std::move(sockets->ours));
    pmix_->send(records + wire::encode_record({MpiKind::kStart, first_rank_}));
    os::SpawnRequest request;
    request.arguments = {std::string(os::kRunningProgram), std::string(kServePmix), plan_.mpi.pmix_library, directory_};
    request.environment = std::move(environment_);
    std::erase_if(request.environment, plan::ties_to_mpi_launcher);
    request.passed = sockets->theirs.get();
    const os::Fd listener = std::move(pmix_listener_);
    request.standard_in = listener.get();
    auto child = children_.spawn(request);
    if (!child) {
        return fail("cannot start the PMIx process: " + child.error().text());
    }
    pmix_process_ = std::move(*child);
    return {};
}

void MpiRound::on_pmix(std::string_view bytes) {
    pmix_parser_.feed(bytes);
    for (;;) {
        Result<std::optional<wire::MpiRecord>> next = pmix_parser_.next();
        if (!next) {
            on_pmix_lost(next.error().message);
        }
        if (!next || !*next) {
            break;
        }
        wire::MpiRecord& record = **next;
        if (record.kind == MpiKind::kVariable) {
            if (const auto own = static_cast<std::size_t>(record.rank - first_rank_); own < pmix_variables_.size()) {
                pmix_variables_[own].push_back(std::move(record.text));
            }
        } else if (record.kind == MpiKind::kReady) {
            finish_start({});
        } else if (record.kind == MpiKind::kFailed) {
            on_pmix_lost(record.text);
        } else if (world_) {
            world_->on_pmix(record);
        }
    }
    perform_effects();
}

void MpiRound::on_pmix_lost(const std::string& why) {
    finish_start(fail(why));
    if (world_) {
        world_->on_broken("MPI: " + why);
        perform_effects();
    }
}

// Reports the result of the setup, once. `ready` is called from a timer, so that it may safely destroy this object.
void MpiRound::finish_start(Result<void> result) {
    if (std::exchange(starting_, false)) {
        timer_.start(Duration::zero(), [ready = callbacks_.ready, result = std::move(result)] { ready(result); });
    }
}

Result<os::Fd> MpiRound::admit(const plan::RankPlace& place, os::SpawnRequest& request) {
    const auto index = static_cast<std::size_t>(place.local_rank);
    plan::MpiAccess access;
    access.pmix = std::move(pmix_variables_[index]);
    access.directory = directory_;
    access.oversubscribed = plan_.workers > std::ssize(os::usable_cpus());
    Result<os::SocketPair> sockets = plan_.mpi.pmi ? os::make_socket_pair(SOCK_STREAM) : os::SocketPair();
    if (!sockets) {
        return unexpected(sockets.error());
    }
    if (plan_.mpi.pmi) {
        const auto received = [this, local_rank = place.local_rank](std::string_view bytes) {
            if (world_) {
                world_->on_pmi(local_rank, bytes);
                perform_effects();
            }
        };
        pmi_[index] = std::make_unique<net::Stream>(children_.loop(), std::move(sockets->ours), received, [] {});
        request.passed = sockets->theirs.get();
        access.pmi_descriptor = os::kPassedDescriptor;
    }
    plan::RankPlace on_machine = place;
    on_machine.local_rank = plan_.task ? plan_.task->local_rank : place.local_rank;
    plan::set_mpi_variables(request.environment, access, on_machine,
                            plan_.task ? plan_.task->local_tasks : plan_.workers);
    return std::move(sockets->theirs);
}

void MpiRound::drain(int local_rank) {
    for (net::Stream* stream : {pmi_[static_cast<std::size_t>(local_rank)].get(), pmix_.get()}) {
        if (stream != nullptr) {
            stream->drain();
        }
    }
}

void MpiRound::on_exited(int local_rank) {
    if (world_) {
        world_->on_exited(local_rank);
        perform_effects();
    }
}

bool MpiRound::has_joined(int local_rank) const {
    return world_ && world_->has_joined(local_rank);
}

void MpiRound::perform_effects() {
    if (!world_) {
        return;
    }
    if (!watches_start_ && world_->any_joined()) {
        watches_start_ = true;
        timer_.start(kSlowInit, [this] {
            world_->on_slow_start();
            perform_effects();
        });
    }
    for (core::MpiEffect& effect : world_->take_effects()) {
        std::visit([this](auto& one) { perform(one); }, effect);
    }
}

void MpiRound::perform(const core::PmiReply& effect) {
    pmi_[static_cast<std::size_t>(effect.local_rank)]->send(effect.line);
}

void MpiRound::perform(core::MpiExchange& effect) {
    exchange(std::move(effect.records));
}

void MpiRound::perform(core::PmixFenceDone& effect) {
    if (pmix_process_) {
        pmix_->send(wire::encode_record({MpiKind::kFence, 0, 0, std::move(effect.data)}));
    }
}

void MpiRound::perform(const core::MpiRankFailed& effect) const {
    callbacks_.failed(effect);
}

void MpiRound::perform(const core::MpiWarning& effect) const {
    callbacks_.warn(effect.text);
}

}  // namespace ddl::run
