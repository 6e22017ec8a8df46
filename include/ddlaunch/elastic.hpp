// ddlaunch::run_elastic: a training function that is entered again, in the same process, when a peer has died.
//
//   int main() {
//       Model model;                                            // survives
//       ddlaunch::run_elastic([&](ddlaunch::Round& round) {
//           auto context = make_communicator(round);            // everything that knows the peers lives in here
//           train(model, context);
//       });
//   }
//
// Under ddlaunch, when a rank or a node is lost, all others are told that their round is broken. The function that
// `on_broken` was given is called, which must make every blocked operation of the round fail; the training function
// leaves by an exception; the process gets its new place and enters the function again. Only dead processes are started
// anew. Under another launcher, or without one, the function is called once.
//
// What is true on entering differs from rank to rank: a process that has stayed has a model, a fresh one has none.
// World::state_source names a rank that has; broadcast from it, never from a literal 0.
//
// Threads: run_elastic starts one thread, all signals blocked, and joins it before it returns. It installs no signal
// handler. Between two rounds it replaces this process's environment: other threads may read it then, but not change
// it. Python programs take the package ddlaunch, which tells os.environ, too.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <stdexcept>

#include <ddlaunch/export.hpp>
#include <ddlaunch/store.hpp>
#include <ddlaunch/worker.hpp>

namespace ddlaunch {

// Thrown by Round::check(), and by run_elastic when the agent is gone.
class DDLAUNCH_API RoundBroken : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

namespace detail {
class RoundAccess;
}

class DDLAUNCH_API Round {
public:
    [[nodiscard]] DDLAUNCH_STRINGS const World& world() const noexcept;

    // The round's store, connected at the first call (deadline and errors as Store's constructor). Its calls fail with
    // kConnection as soon as the round is broken; so do those of its clones, and connecting.
    [[nodiscard]] DDLAUNCH_STRINGS Store& store(const StoreOptions& options = {});

    // `abort` is called once when the round is broken, by the thread of run_elastic, at the same time as the training
    // function runs: it must be safe to call then (nccl::Aborter::abort and gloo::Context::abort are), must not
    // throw, and should return within milliseconds. Called at once, in this thread, if the round is broken already.
    // Several are called in the order opposite to their registration, none after the training function has left.
    void on_broken(std::function<void()> abort);

    // Neither makes a system call. An aborted NCCL collective returns garbage without an error, so in each step
    // synchronise, call one of these in the training thread, and only then update the state. A process with NCCL that
    // does not is restarted when its round breaks.
    [[nodiscard]] bool broken() const noexcept;
    void check() const;  // throws RoundBroken, also once after an abort of NCCL that no call has reported

    // Tells the agent that a checkpoint has just been written: a good moment to take in nodes that wait
    // (--scale-up=at-checkpoint). One rank's word is enough. Does not block; nothing without an agent.
    void checkpoint_written();

private:
    friend class ElasticRun;
    friend class detail::RoundAccess;
    struct State;
    explicit Round(std::shared_ptr<State> state);

    std::shared_ptr<State> state_;
};

struct ElasticOptions {
    // The agent hears of an exception at once, and answers within a moment if it is this process's own. One that looks
    // like a peer's doing waits this long for the round to break before it is passed on. A std::logic_error never does.
    std::chrono::milliseconds notice_timeout = std::chrono::seconds(10);
};

// Returns when the function has returned; then the process should end, in whatever way. (A rank 0 that serves the store
// itself returns when the others have left it, see World::connect_store.) An exception of the function is passed on
// unless the round is broken. Throws EnvironmentError like World::from_environment(), RoundBroken when the agent is
// gone, std::logic_error while another call runs, and std::system_error if its thread cannot start.
//
// A std::logic_error is passed on at once. An exception whose text describes a lost peer or a timeout, such as
// "Connection refused", first waits for notice_timeout. Any other waits 0.25 s, or 2 s if it has no text, if it is the
// first on its node; a later one waits for notice_timeout. If nothing catches it, the launcher's report shows where it
// was first thrown.
DDLAUNCH_API DDLAUNCH_STD void run_elastic(const std::function<void(Round&)>& function,
                                           const ElasticOptions& options = {});

}  // namespace ddlaunch
