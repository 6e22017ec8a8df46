// What is said about a running job, between `ddlaunch status` and its relatives, agents and the coordinator.
//
// A word travels as text, cut into Aside messages, since a large job's status exceeds one message. The text is the
// word's members in order, each followed by a comma; src/wire/README.md has the details. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "wire/agent_message.hpp"
#include "wire/job_status.hpp"

namespace ddl::wire {

struct LiveWord {
    enum class Kind : std::uint8_t {
        // Requests, to any agent.
        kIdentify,  // answered at once, with what this agent knows by itself
        kStatus,    // text: see sampling_window()
        kStacks,    // likewise; with a window, the stacks are those that were sampled
        kStop,
        kDrain,   // text: the node
        kResize,  // number: nodes
        // To whoever has asked, with the id of the question.
        kAnswer,
        kRefusal,  // text: why
        // From the coordinator to an agent.
        // number: bytes of each rank's stack, 0 for none; negated for sampled stacks, for which 0.1.0 takes none.
        // text: see sampling_window(). Answered with a status of one node.
        kReport,
        kLeave,  // text: why; number: 1 if the whole job stops
        kSize,   // number: nodes; text: why
        // text: a line for --events. A coordinator that gathers none sends it back.
        kEvent,
        // Between an agent and the coordinator. text: all checkpoint marks that the sender has.
        kMarks,
        // From an agent that serves a store, through the coordinator, to the agent at the client's address, and back.
        // number: the first of them, as the coordinator knows it.
        kCheckClient,   // text: the client's address and port, then the store's, with blanks between
        kClientChecked  // text: why the client is refused; empty: it is not
    };

    Kind kind = Kind::kIdentify;
    std::uint64_t id = 0;
    std::string text{};
    int number = 0;
    std::string job_id{};  // of a request: it is for this job only; empty: for any
    std::string by{};      // of a request: "ann@login1", as the asker says
    std::string token{};   // of a request at the agent's Unix socket; never passed on
    JobStatus status{};
    User user{};  // of a request, as the asker says

    // A status has the ranks' figures only if `text` is a number: for how many milliseconds stacks are sampled, or 0.
    // The answer comes at once, with the samples that earlier requests have started.
    [[nodiscard]] std::optional<Duration> sampling_window() const;
    void set_sampling_window(Duration window);

    [[nodiscard]] bool is_request() const {
        return kind <= Kind::kResize;
    }
    [[nodiscard]] bool steers() const {
        return kind >= Kind::kStop && kind <= Kind::kResize;
    }
};

[[nodiscard]] std::vector<Aside> pieces_of(LiveWord word);

// Puts one connection's words together again.
class LiveReader {
public:
    // nullopt: more pieces follow. After an error the next piece begins a word.
    [[nodiscard]] Result<std::optional<LiveWord>> take(const Aside& aside);

private:
    std::string text_;
};

}  // namespace ddl::wire
