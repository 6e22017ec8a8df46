#include "commands/export_snapshot.hpp"

#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <system_error>

#include "base/concat.hpp"
#include "commands/export_plan.hpp"
#include "os/durable_file.hpp"
#include "os/write_all.hpp"
#include "state/pieces/part_reader.hpp"

namespace ddl::commands {
namespace {

using state::Box;
using state::Piece;

// A tensor is copied in slabs (rectangular blocks) of at most this many bytes. This also bounds the list of reads for
// one slab, which in the worst case has an entry for each element.
constexpr std::uint64_t kExportSlabBytes = std::uint64_t{1} << 20U;

unexpected<Error> cannot_write_export(const std::string& output, int error) {
    return fail(concat({"cannot write ", output, ": ", std::generic_category().message(error)}));
}

// Returns the bytes of a slab of the piece, in row-major order.
Result<std::string> read_row_major(state::PartReader& reader, const Piece& piece, const Box& slab) {
    const std::uint64_t size = piece.element_bytes;
    std::string stored(slab.elements() * size, '\0');
    std::vector<state::PartStretch> stretches;
    const auto add = [&stretches, &piece, &stored, size](std::uint64_t from, std::uint64_t to, std::uint64_t count) {
        stretches.push_back({piece.position + from * size, count * size, &stored[to * size]});
    };
    for_each_run(slab, piece.layout(), {slab, piece.order}, add);
    if (const Result<void> got = reader.read(std::move(stretches), state::fill_host_memory); !got) {
        return unexpected(got.error());
    }
    std::string reordered(stored.size(), '\0');
    const auto copy = [&reordered, &stored, size](std::uint64_t from, std::uint64_t to, std::uint64_t count) {
        std::memcpy(&reordered[to * size], &stored[from * size], count * size);
    };
    for_each_run(slab, {slab, piece.order}, {slab, state::row_major(slab.shape.size())}, copy);
    return reordered;
}

class SafetensorsExport {
public:
    SafetensorsExport(const std::string& directory, const wire::SnapshotId& id, const std::string& output, int file)
        : directory_(directory), id_(id), output_(output), file_(file) {
    }

    [[nodiscard]] Result<ExportSummary> run() {
        if (const Result<void> planned = for_each_piece(&SafetensorsExport::plan_piece); !planned) {
            return unexpected(planned.error());
        }
        // Hugging Face Transformers requires this key.
        const Result<std::string> header = plan_.finish(
            {{"format", "pt"}, {"step", std::to_string(id_.step)}, {"world_size", std::to_string(id_.world_size)}});
        if (!header) {
            return unexpected(header.error());
        }
        header_bytes_ = header->size();
        if (const int error = write_at(0, *header)) {
            return cannot_write_export(output_, error);
        }
        const Result<void> written = for_each_piece(&SafetensorsExport::write_piece);
        return written ? Result<ExportSummary>(plan_.summary()) : unexpected(written.error());
    }

private:
    using PieceStep = Result<void> (SafetensorsExport::*)(std::uint64_t part, state::PartReader&, const Piece&);

    [[nodiscard]] Result<void> for_each_piece(PieceStep step) {
        std::vector<std::uint64_t> parts;
        if (id_.has(wire::SnapshotId::kHasReplicatedPart)) {
            parts.push_back(id_.replicated_index());
        }
        for (std::uint64_t rank = 0; id_.has(wire::SnapshotId::kHasOwnParts) && rank < id_.world_size; ++rank) {
            parts.push_back(rank);
        }
        for (const std::uint64_t part : parts) {
            const wire::PartName name{id_, part};
            state::PartReader reader(name, {state::copy_in_file(concat({directory_, "/", wire::to_text(name)}))});
            const Result<state::PieceTable> table = reader.read_table();
            if (!table) {
                return unexpected(table.error());
            }
            for (const Piece& piece : table->pieces()) {
                if (Result<void> done = (this->*step)(part, reader, piece); !done) {
                    return done;
                }
            }
        }
        return {};
    }

    [[nodiscard]] Result<void> plan_piece(std::uint64_t part, state::PartReader& /*reader*/, const Piece& piece) {
        return plan_.add(part, piece);
    }

    [[nodiscard]] Result<void> write_piece(std::uint64_t part, state::PartReader& reader, const Piece& piece) {
        const ExportPlan::Claim claim = plan_.claim(part, piece);
        for (const Box& region : claim.regions) {
            for (const Box& slab : split_into_slabs(region, piece.order, kExportSlabBytes / piece.element_bytes)) {
                const Result<std::string> bytes = read_row_major(reader, piece, slab);
                if (!bytes) {
                    return unexpected(bytes.error());
                }
                if (const int error = write_slab(header_bytes_ + claim.position, piece, slab, *bytes)) {
                    return cannot_write_export(output_, error);
                }
            }
        }
        return {};
    }

    // Writes the row-major `bytes` of one slab to their places in the output file, in which the whole tensor begins at
    // the offset `start`. Returns 0 or errno.
    [[nodiscard]] int write_slab(std::uint64_t start, const Piece& piece, const Box& slab,
                                 std::string_view bytes) const {
        const std::uint64_t size = piece.element_bytes;
        int error = 0;
        const auto write_run = [this, &error, start, bytes, size](std::uint64_t from, std::uint64_t to,
                                                                  std::uint64_t count) {
            if (error == 0) {
                error = write_at(start + to * size, bytes.substr(from * size, count * size));
            }
        };
        const state::Extents order = state::row_major(slab.shape.size());
        for_each_run(slab, {slab, order}, {state::whole_box(piece.global_shape), order}, write_run);
        return error;
    }

    [[nodiscard]] int write_at(std::uint64_t position, std::string_view bytes) const {
        return ::lseek(file_, static_cast<off_t>(position), SEEK_SET) < 0 ? errno : os::write_all(file_, bytes);
    }

    const std::string& directory_;
    const wire::SnapshotId& id_;
    const std::string& output_;
    int file_;
    ExportPlan plan_;
    std::uint64_t header_bytes_ = 0;
};

}  // namespace

Result<ExportSummary> export_snapshot(const std::string& directory, const wire::SnapshotId& id,
                                      const std::string& output) {
    if (!id.has(wire::SnapshotId::kHasPieces)) {
        return fail("it has no named tensors; take the snapshots with Training, of ddlaunch 0.4.0 or later");
    }
    std::error_code ignored;  // An error can be ignored here, because writing the file below will report it.
    const std::filesystem::file_status present = std::filesystem::symlink_status(output, ignored);
    if (exists(present) && !is_regular_file(present)) {
        return fail(output + " is not a regular file");
    }
    // The export seeks, so it fails on file systems that allow only sequential writes.
    Result<ExportSummary> summary = ExportSummary{};
    const int error =
        os::DurableWriter().write(output, [&summary, &directory, &id, &output](int file, bool /*in_order*/) {
            summary = SafetensorsExport(directory, id, output, file).run();
            return summary ? 0 : ECANCELED;
        });
    return summary && error != 0 ? cannot_write_export(output, error) : summary;
}

}  // namespace ddl::commands
