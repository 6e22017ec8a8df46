// Plans the export of a snapshot to a safetensors file: which tensors the file has, at which offsets, and which piece
// of the snapshot supplies which elements. A snapshot consists of parts (files), which hold pieces (tensors or shards).
//
// This class does no I/O. The caller visits all pieces twice in the same order, first with add() and, after finish(),
// with claim(). It therefore needs only one part's table of pieces in memory at a time. A tensor of which each rank has
// its own version (PieceKind::kOwn) keeps its name for the first rank that has it, so that a model finds all its
// buffers. The versions of later ranks are named "rankN.NAME". Pieces whose names begin with a dot are left out.
#pragma once

#include <map>
#include <set>

#include "state/format/piece.hpp"

namespace ddl::commands {

struct ExportSummary {
    std::size_t tensors = 0;
    // The names under which several ranks each have their own tensor, sorted by size with the largest first.
    std::vector<std::string> unjoined;
    // The names of the tensors that cannot be exported, because the snapshot holds only their checksums.
    std::set<std::string> omitted;
};

class ExportPlan {
public:
    // Tells the caller what to write for one piece: the regions of its tensor that no earlier piece has supplied.
    struct Claim {
        // The byte offset of the whole tensor in the file, counted from the end of the header.
        std::uint64_t position = 0;
        std::vector<state::Box> regions{};
    };

    // Adds a piece of the given part to the plan. Fails, and names the tensor, if the piece's name, type or shape
    // conflicts with an earlier piece.
    [[nodiscard]] Result<void> add(std::uint64_t part, const state::Piece& piece);
    // Returns the file's header, with its length in front.
    [[nodiscard]] Result<std::string> finish(std::map<std::string, std::string> metadata);
    [[nodiscard]] Claim claim(std::uint64_t part, const state::Piece& piece);

    [[nodiscard]] const ExportSummary& summary() const {
        return summary_;
    }

private:
    struct Tensor {
        // Describes the whole tensor. `whole.position` is its byte offset behind the output file's header.
        state::Piece whole;
        std::uint64_t first_part = 0;
        std::vector<state::Box> missing{};
        bool is_unjoined = false;
    };

    [[nodiscard]] std::string name_in_file(std::uint64_t part, const state::Piece& piece) const;

    std::map<std::string, Tensor> tensors_;
    ExportSummary summary_;
};

}  // namespace ddl::commands
