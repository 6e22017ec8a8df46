#include "core/agent/stop_signals.hpp"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "base/text.hpp"

namespace ddl::core {
namespace {

using std::chrono_literals::operator""ms;

struct Came {
    int signal;
    Duration at;
};

struct SignalRow {
    const char* who;
    std::vector<Came> signals;
    std::string meanings;  // s: stop, -: nothing new, r: requested, K: kill
};

std::string meanings_of(const std::vector<Came>& signals) {
    StopSignals stop;
    std::string text;
    for (const Came& came : signals) {
        constexpr char kLetters[] = {'s', '-', 'r', 'K'};
        text += kLetters[static_cast<int>(stop.next(came.signal, Instant{} + came.at))];
    }
    return text;
}

TEST(StopSignals, WhoSendsWhatAndWhatItMeans) {
    const std::vector<SignalRow> table = {
        {"kill", {{SIGTERM, 0ms}}, "s"},
        {"tini -g: the wrapper and the group", {{SIGTERM, 0ms}, {SIGTERM, 1ms}}, "s-"},
        {"a batch script with a trap", {{SIGTERM, 0ms}, {SIGTERM, 200ms}}, "s-"},
        {"wrapper in wrapper", {{SIGTERM, 0ms}, {SIGTERM, 2ms}, {SIGTERM, 150ms}, {SIGTERM, 400ms}}, "s---"},
        {"Ctrl-C, and a script that makes it a TERM", {{SIGINT, 0ms}, {SIGTERM, 20ms}}, "s-"},
        {"the same the other way round", {{SIGTERM, 0ms}, {SIGINT, 20ms}}, "s-"},
        {"a person, twice", {{SIGINT, 0ms}, {SIGINT, 1500ms}}, "sK"},
        {"a person who cannot wait", {{SIGINT, 0ms}, {SIGINT, 300ms}, {SIGINT, 600ms}, {SIGINT, 1000ms}}, "s--K"},
        {"a scheduler that sends it again", {{SIGTERM, 0ms}, {SIGTERM, 10'000ms}}, "sK"},
        {"a closed terminal: its shell and the kernel", {{SIGHUP, 0ms}, {SIGHUP, 1ms}, {SIGHUP, 5000ms}}, "s--"},
        {"systemd with SendSIGHUP", {{SIGTERM, 0ms}, {SIGHUP, 0ms}}, "s-"},
        {"systemd, in the other order", {{SIGHUP, 0ms}, {SIGTERM, 0ms}, {SIGTERM, 50ms}}, "sr-"},
        {"a closed terminal, then kill twice", {{SIGHUP, 0ms}, {SIGTERM, 3000ms}, {SIGTERM, 5000ms}}, "srK"},
        {"after the kill nothing is left to ask for", {{SIGINT, 0ms}, {SIGINT, 2000ms}, {SIGINT, 2001ms}}, "sKK"},
    };
    for (const SignalRow& row : table) {
        EXPECT_EQ(meanings_of(row.signals), row.meanings) << row.who;
    }
}

}  // namespace
}  // namespace ddl::core
