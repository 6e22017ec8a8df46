// perform() of run/commands/subcommands.hpp: one worker of `ddlaunch test`.
//
// It uses the store as any worker does, by the library that workers link, and believes nothing that the other ranks can
// contradict: each rank is there once, and hears from the next one.
#include <ddlaunch/store.hpp>

#include <cstdio>
#include <string_view>

#include "base/text.hpp"
#include "os/clock.hpp"
#include "run/commands/subcommands.hpp"
#include "run/commands/test_place.hpp"

namespace ddl::run {
namespace {

constexpr std::chrono::seconds kPatience(60);

std::string greeting(int rank, int world_size) {
    return "rank " + std::to_string(rank) + " of " + std::to_string(world_size);
}

// Each rank hears the next one, so that every connection is used both ways.
Result<void> exchange(ddlaunch::Store& store, const TestPlace& place) {
    const std::string me = std::to_string(place.rank);
    if (store.add("here/" + me, 1) != 1) {
        return fail("there are two workers of this rank");
    }
    store.set("from/" + me, greeting(place.rank, place.world_size));
    const int next = (place.rank + 1) % place.world_size;
    const std::string heard = store.get("from/" + std::to_string(next));
    if (heard != greeting(next, place.world_size)) {
        return fail("rank " + std::to_string(next) + " says that it is " + heard);
    }
    store.barrier("all", place.world_size);
    return {};
}

Result<void> meet(const TestPlace& place) {
    try {
        ddlaunch::StoreOptions options;
        options.connect_timeout = options.timeout = kPatience;
        ddlaunch::Store store(place.address, place.port, options);
        return exchange(store, place);
    } catch (const ddlaunch::StoreError& error) {
        return fail(error.what());
    }
}

}  // namespace

int perform(const plan::SelfTestWorker& /*wish*/, const plan::HostFacts& host) {
    const Instant start = os::now();
    const Result<TestPlace> place = test_place(host.environment);
    const Result<void> met = place ? meet(*place) : tl::unexpected(place.error());
    if (!met) {
        std::fprintf(stderr, "test failed on %s%s: %s\n", host.host_name.c_str(),
                     place ? (", rank " + std::to_string(place->rank)).c_str() : "", met.error().message.c_str());
        return 1;
    }
    return place->local_rank == 0 ? print(success_line(*place, host.host_name, os::now() - start)) : 0;
}

}  // namespace ddl::run
