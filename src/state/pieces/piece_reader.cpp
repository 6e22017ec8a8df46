#include "state/pieces/piece_reader.hpp"

#include <algorithm>
#include <stdexcept>
#include <utility>

#include "base/concat.hpp"
#include "state/memory/device_memory.hpp"

namespace ddl::state {
namespace {

constexpr std::size_t kMaxStretchesAtOnce = std::size_t{1} << 18U;
constexpr std::uint64_t kHostSlabBytes = std::uint64_t{32} << 20U;

bool is_one_run_per_source(const Piece& wanted, const std::vector<PieceSource>& sources) {
    return std::ranges::all_of(sources, [&wanted](const PieceSource& source) {
        return run_length(source.region, source.stored->layout(), wanted.layout()) == source.region.elements();
    });
}

}  // namespace

PieceReader::PieceReader(std::unique_ptr<PartAccess> parts, std::uint64_t world_size, std::uint64_t start)
    : parts_(std::move(parts)),
      world_size_(world_size),
      finder_(world_size, start, [access = parts_.get()](std::uint64_t part) { return access->read_table(part); }) {
}

const PieceTable& PieceReader::table(int rank) {
    if (rank < -1 || std::cmp_greater_equal(rank, world_size_)) {
        throw std::invalid_argument("snapshots: the snapshot has no rank " + std::to_string(rank));
    }
    return finder_.table(rank < 0 ? world_size_ : static_cast<std::uint64_t>(rank));
}

std::vector<PieceSource> PieceReader::find(int owner, const Piece& wanted) {
    if (const Result<void> valid = validate_piece(wanted); !valid) {
        throw std::invalid_argument("snapshots: " + valid.error().message);
    }
    Result<std::vector<PieceSource>> sources = finder_.find(wanted, static_cast<std::uint64_t>(owner));
    if (!sources) {
        throw Misfit(sources.error().message);
    }
    return std::move(*sources);
}

void PieceReader::check(int owner, std::span<const Piece> wanted) {
    for (const Piece& piece : wanted) {
        static_cast<void>(find(owner, piece));
    }
}

void PieceReader::load(int owner, std::span<const Piece> wanted, std::span<void* const> targets) {
    DeviceMemory device;
    std::vector<Target> on_host;
    std::vector<Target> on_device;
    std::vector<Target> scattered_on_device;
    for (std::size_t index = 0; index < wanted.size(); ++index) {
        const Piece& piece = wanted[index];
        Target target{&piece, static_cast<char*>(targets[index]), find(owner, piece)};
        if (target.memory == nullptr && piece.bytes() > 0) {
            throw std::invalid_argument(concat({"snapshots: the memory of ", piece.name, " is NULL"}));
        }
        if (!device.await_work({target.memory, piece.bytes()})) {
            on_host.push_back(std::move(target));
        } else if (is_one_run_per_source(piece, target.sources)) {
            on_device.push_back(std::move(target));
        } else {
            scattered_on_device.push_back(std::move(target));
        }
    }
    fill_targets(on_host, fill_host_memory);
    fill_targets(on_device, [&device](char* to, std::string_view bytes) { device.fill({to, bytes.size()}, bytes); });
    for (const Target& target : scattered_on_device) {
        fill_through_host(owner, target, device);
    }
}

// Reads the data of all targets. The reads are grouped by snapshot part, so that one request serves many tensors.
void PieceReader::fill_targets(std::span<const Target> targets, const PartReader::Fill& fill) {
    std::map<std::uint64_t, std::vector<PartStretch>> by_part;
    std::size_t pending = 0;
    const auto read_pending = [this, &by_part, &pending, &fill] {
        for (const auto& [part, stretches] : std::exchange(by_part, {})) {
            parts_->read(part, stretches, fill);
        }
        pending = 0;
    };
    for (const Target& target : targets) {
        for (const PieceSource& source : target.sources) {
            const auto add = [&target, &source, &by_part, &pending, &read_pending](std::uint64_t from, std::uint64_t to,
                                                                                   std::uint64_t count) {
                const std::uint64_t size = target.piece->element_bytes;
                by_part[source.part].push_back(
                    {source.stored->position + from * size, count * size, target.memory + to * size});
                if (++pending == kMaxStretchesAtOnce) {
                    read_pending();
                }
            };
            for_each_run(source.region, source.stored->layout(), target.piece->layout(), add);
        }
    }
    read_pending();
}

// Loads a device tensor whose data is not contiguous in the snapshot. It assembles large slabs in host memory and
// copies each to the device, because one small copy for each row would be far slower.
void PieceReader::fill_through_host(int owner, const Target& target, DeviceMemory& device) {
    const Piece& whole = *target.piece;
    Piece slab = whole;
    std::string bytes;
    char* next = target.memory;
    for (Box& box : split_into_slabs(whole.box, whole.order, kHostSlabBytes / whole.element_bytes)) {
        slab.box = std::move(box);
        bytes.resize(slab.bytes());
        const Target on_host{&slab, bytes.data(), find(owner, slab)};
        fill_targets({&on_host, 1}, fill_host_memory);
        device.fill({next, bytes.size()}, bytes);
        next += bytes.size();
    }
}

}  // namespace ddl::state
