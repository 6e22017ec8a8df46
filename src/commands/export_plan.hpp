// Decides which tensors a snapshot becomes in a safetensors file, where they lie, and which piece supplies what.
//
// Pure. The caller goes through the parts twice in the same order, so that it never holds more than one table: first
// with add(), and after finish() with claim(). An own piece keeps its name on the first rank that has it, so that a
// model has all its buffers. On later ranks its name is "rankN.NAME". Names that begin with a dot are left out.
#pragma once

#include <map>
#include <set>

#include "state/format/piece.hpp"

namespace ddl::commands {

struct ExportSummary {
    std::size_t tensors = 0;
    std::vector<std::string> unjoined;  // several ranks have their own tensor of each name; the largest comes first
    std::set<std::string> omitted;      // the snapshot has only their checksums
};

class ExportPlan {
public:
    // The regions of a piece that no earlier piece has supplied.
    struct Claim {
        std::uint64_t position = 0;  // of the whole tensor, counted from the header's end
        std::vector<state::Box> regions{};
    };

    // Errors name a tensor.
    [[nodiscard]] Result<void> add(std::uint64_t part, const state::Piece& piece);
    // Returns the file's header, with its length in front.
    [[nodiscard]] Result<std::string> finish(std::map<std::string, std::string> metadata);
    [[nodiscard]] Claim claim(std::uint64_t part, const state::Piece& piece);

    [[nodiscard]] const ExportSummary& summary() const {
        return summary_;
    }

private:
    struct Tensor {
        state::Piece whole;  // its position is that in the file
        std::uint64_t first_part = 0;
        std::vector<state::Box> missing{};
        bool is_unjoined = false;
    };

    [[nodiscard]] std::string name_in_file(std::uint64_t part, const state::Piece& piece) const;

    std::map<std::string, Tensor> tensors_;
    ExportSummary summary_;
};

}  // namespace ddl::commands
