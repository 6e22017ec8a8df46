// A worker built against an installed package. It catches an exception of the library: both must share one C++ runtime.
#include <cstdio>
#include <ddlaunch/elastic.hpp>
#include <exception>

int main() {
    try {
        ddlaunch::run_elastic(
            [](ddlaunch::Round& round) {
                round.store().barrier("all", round.world().world_size);
                static_cast<void>(round.store().get("never", std::chrono::milliseconds(1)));
            },
            {std::chrono::milliseconds(1)});
    } catch (const ddlaunch::StoreError& error) {
        std::printf("timeout=%d uncaught=%d\n", error.code() == ddlaunch::StoreErrc::kTimeout,
                    std::uncaught_exceptions());
    }
}
