// Encodes and parses the records that are exchanged to set up an MPI world. They travel between the nodes of a round,
// and between an agent and its PMIx server process.
//
// This code does no I/O, and the parser is incremental. A record is a kind (1 byte), a rank, a number and a length (4
// bytes each, little-endian), and then a text of that length. Records of several senders may simply be concatenated.
// Readers ignore kinds that they do not know.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"

namespace ddl::wire {

// The size limit of a record's text. It equals the largest value that the store can hold under one key.
inline constexpr std::size_t kMaxMpiRecordBytes = std::size_t{64} << 20U;

struct MpiRecord {
    enum class Kind : std::uint8_t {
        // These kinds are sent between nodes. kNode, kName and kFence are also passed on to the PMIx process.
        kNode = 1,  // Describes a node: `rank` is its first rank, `number` its worker count, `text` its host name.
        kName,      // `text` is the name of the MPI world.
        kPut,       // `text` is a key followed by its value, and `number` is the length of the key.
        kFence,     // `text` is libpmix's data for a fence. The PMIx process sends this kind too.
        kMissing,   // `text` says why a rank will never reach this fence.
        // The agent sends this kind to the PMIx process.
        kStart,  // Ends the description of the world. `rank` is the first rank of this node.
        // The PMIx process sends these kinds to the agent.
        kVariable,  // `text` is an environment variable for `rank`, as NAME=VALUE.
        kReady,
        kFailed,     // `text` says why the PMIx process has failed.
        kJoined,     // `rank` has connected to the PMIx server.
        kFinalized,  // `rank` has finalized MPI.
        kAborted,    // `rank` has aborted, and `number` is its exit code.
        // The agent of a Slurm task sends this kind along with kNode.
        kTask,  // The node of `rank` is on the machine `number`. `text` is the socket of that machine's PMIx process.
    };

    Kind kind = Kind::kNode;
    std::int32_t rank = 0;
    std::int32_t number = 0;
    std::string text{};

    friend bool operator==(const MpiRecord&, const MpiRecord&) = default;
};

[[nodiscard]] std::string encode_record(const MpiRecord& record);

class MpiRecordParser {
public:
    void feed(std::string_view bytes);
    // Returns the next record, or nullopt if more bytes are needed. After an error, the stream is unusable.
    [[nodiscard]] Result<std::optional<MpiRecord>> next();
    [[nodiscard]] std::size_t unread() const {
        return input_.size() - begin_;
    }

private:
    std::string input_;
    std::size_t begin_ = 0;
};

// Decodes a sequence of records. Returns an error if a record is truncated or too long.
[[nodiscard]] Result<std::vector<MpiRecord>> decode_records(std::string_view bytes);

}  // namespace ddl::wire
