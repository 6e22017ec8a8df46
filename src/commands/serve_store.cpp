// Implements `ddlaunch store`, a standalone key-value store that serves the clients of any job, without agents or
// workers.
#include <csignal>
#include <cstdio>

#include "commands/subcommands.hpp"
#include "net/store_port.hpp"
#include "os/process.hpp"
#include "os/signals.hpp"
#include "run/store_host.hpp"

namespace ddl::commands {

int perform(const plan::ServeStore& wish, const plan::HostFacts& /*host*/) {
    // The store's limit on connections that have not sent anything yet scales with the number of ranks per client
    // address. A standalone store has no job from which to learn that number, so it assumes this one.
    constexpr int kRanksPerAddress = 512;
    static_cast<void>(os::raise_descriptor_limit());
    const Result<os::SignalSource> signals = os::SignalSource::open({SIGINT, SIGTERM});
    if (!signals) {
        return complain(signals.error());
    }
    net::Loop loop;
    const auto ending = loop.watch_readable(signals->fd(), [&loop] { loop.stop(); });
    const auto warn = [](const std::string& line) {
        std::fprintf(stderr, "ddlaunch: %s\n", line.c_str());
    };
    const auto store =
        net::StorePort::bind(loop, {.reach = wish.everywhere ? net::Reach::kEverywhere : net::Reach::kLoopback,
                                    .port = wish.port,
                                    .compat = wish.compat,
                                    .memory_limit = run::store_memory_limit,
                                    .warn = warn});
    if (!store) {
        return complain(store.error());
    }
    net::AllowList allow{.networks = wish.allow};
    allow.any = std::erase(allow.networks, "any") > 0 || wish.allow.empty();
    if (const Result<void> served = (*store)->serve(allow, kRanksPerAddress); !served) {
        return complain(served.error());
    }
    static_cast<void>(print("listening on port " + std::to_string((*store)->port()) + "\n"));
    loop.run();
    return 0;
}

}  // namespace ddl::commands
