// The messages between a worker that links the library and its agent, and their bytes.
//
// They travel over the Unix stream socket that DDLAUNCH_AGENT_SOCKET names; a worker that never connects is served just
// as well. Each message is a u32 length, a type byte, and fields; integers are little-endian, texts have a u32 length
// before them. Pure: bytes in, values out. Unknown types are errors.
//
// These bytes are frozen, because a program that has linked ddlaunch::bootstrap statically runs under the agents of
// other releases. tests/unit/run/frozen_protocol_test.cpp holds them to a recording. A change takes a new
// kWorkerProtocol, and the agent ends the job of a worker whose hello has another one.
//
//   worker -> agent   WorkerHello, Released, CheckpointWritten, StepPassed, Verdict, LimitsChanged, StackTaken, Raised,
//                     StateInDoubt
//   agent -> worker   RoundBroken, Place, PassOn, Verdict (said back once it has been acted on)
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/result.hpp"

namespace ddl::wire {

inline constexpr char kAgentSocketVariable[] = "DDLAUNCH_AGENT_SOCKET";
inline constexpr std::uint32_t kWorkerProtocol = 1;
inline constexpr std::size_t kMaxWorkerMessageBytes = 1024 * 1024;
inline constexpr std::size_t kMaxWorkerText = 4096;  // of one field; longer ones are cut
inline constexpr std::size_t kMaxPlaceVariables = 64;
inline constexpr std::size_t kMaxFrames = 64;

// Every protocol begins its hello with its number. Of a hello with another number, only `protocol` is decoded.
struct WorkerHello {
    std::uint32_t protocol = kWorkerProtocol;
    std::int32_t rank = 0;
    std::uint64_t generation = 0;
    bool stays = false;  // run_elastic: it outlives a broken round, if it can

    friend bool operator==(const WorkerHello&, const WorkerHello&) = default;
};

// Nothing of that generation is left in this process: its communicators are gone, its function has returned.
struct Released {
    std::uint64_t generation = 0;

    friend bool operator==(const Released&, const Released&) = default;
};

// A checkpoint has just been written: a good moment for a change of membership.
struct CheckpointWritten {
    std::uint64_t generation = 0;

    friend bool operator==(const CheckpointWritten&, const CheckpointWritten&) = default;
};

// That round is over: communicators are to be aborted now. Answered by Released, or by the end of the process.
struct RoundBroken {
    std::uint64_t generation = 0;
    std::string why;

    friend bool operator==(const RoundBroken&, const RoundBroken&) = default;
};

// The place in the next round of a worker that has stayed: the variables that a fresh process would find.
struct Place {
    std::uint64_t generation = 0;
    std::vector<std::pair<std::string, std::string>> environment;

    friend bool operator==(const Place&, const Place&) = default;
};

// This worker has stopped at the step that all have agreed on, has written its part of a checkpoint, and goes on.
struct StepPassed {
    std::uint64_t generation = 0;

    friend bool operator==(const StepPassed&, const StepPassed&) = default;
};

enum class VerdictKind : std::uint8_t { kExcludeNode, kDoNotRetry };

// What a worker knows better than its launcher: the machine is sick, or another try is in vain.
struct Verdict {
    VerdictKind kind = VerdictKind::kExcludeNode;
    std::string why;

    friend bool operator==(const Verdict&, const Verdict&) = default;
};

// A time limit in the shared memory (wire/progress_page.hpp) is new or has become shorter.
struct LimitsChanged {
    friend bool operator==(const LimitsChanged&, const LimitsChanged&) = default;
};

// Where a thread of the worker is: return addresses, innermost first. From a signal handler, see encode_stack().
struct StackTaken {
    std::int32_t thread = 0;
    std::vector<std::uint64_t> frames;

    friend bool operator==(const StackTaken&, const StackTaken&) = default;
};

// The function of run_elastic has left by an error. Answered by PassOn or RoundBroken, if at all.
struct Raised {
    std::string error;  // empty: the function did not say
    bool own = false;   // no peer can have caused it

    friend bool operator==(const Raised&, const Raised&) = default;
};

// Nothing else explains that error: run_elastic is to pass it on to its caller.
struct PassOn {
    friend bool operator==(const PassOn&, const PassOn&) = default;
};

// In place of Released: this process's state may be damaged or out of reach, so it is to be restarted.
struct StateInDoubt {
    std::uint64_t generation = 0;
    std::string why;  // with what the program could do to keep its process

    friend bool operator==(const StateInDoubt&, const StateInDoubt&) = default;
};

using WorkerMessage = std::variant<WorkerHello, Released, CheckpointWritten, RoundBroken, Place, Verdict, StepPassed,
                                   LimitsChanged, StackTaken, Raised, PassOn, StateInDoubt>;

// The framed bytes of one message; cannot fail.
[[nodiscard]] std::string encode(const WorkerMessage& message);

// The same bytes for a StackTaken, made in a signal handler: `out` has room for kStackBytes; returns how many there
// are.
inline constexpr std::size_t kStackBytes = 13 + 8 * kMaxFrames;
[[nodiscard]] std::size_t encode_stack(std::int32_t thread, const void* const* frames, std::size_t count,
                                       char* out) noexcept;

// Splits a stream into messages. After an error the connection must be closed.
class WorkerMessageReader {
public:
    void feed(std::string_view bytes);

    // The next whole message; nullopt when more bytes are needed.
    [[nodiscard]] Result<std::optional<WorkerMessage>> next();

private:
    std::string buffer_;
    std::size_t consumed_ = 0;
};

}  // namespace ddl::wire
