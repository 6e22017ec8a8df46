#include "state/engine/draft.hpp"

#include <algorithm>
#include <utility>

#include "base/concat.hpp"

namespace ddl::state {
namespace {

// Smaller host buffers are copied at once. That is faster than handing them to a thread, and they often hold counters
// that the program may change at any time.
constexpr std::size_t kMinPlannedHostBytes = std::size_t{64} << 10U;

// Waits until the node's other ranks have copied their slices into the part's buffer. If a rank does not confirm its
// slice, the draft fails and the buffer is released, because that rank may still write into it.
void collect_slices(SnapshotDraft& draft, SnapshotDraft::Part& part) {
    if (part.lender->await_borrowers(*draft.is_closing)) {
        part.buffer->mapping()->keep_loans(std::move(part.lender));
        return;
    }
    part.lender.reset();
    part.buffer->release();
    if (draft.failure.empty()) {
        draft.failure = "another rank of the node has not copied its slice of the replicated part";
    }
}

bool has_expected_sums(SnapshotDraft::Part& part) {
    const std::string_view bytes = part.buffer->data();
    return std::ranges::all_of(part.expected, [bytes](const ExpectedSum& sum) { return sum.holds_for(bytes); });
}

// Appends the table of pieces and the block checksums, which a part has in format 2, and checksums the whole buffer.
void append_index(SnapshotDraft::Part& part) {
    const Result<std::string> table = part.table->encode(part.bytes);
    if (!table) {
        throw ddlaunch::CheckpointError(table.error().message);
    }
    StateBuffer& buffer = *part.buffer;
    const std::string block_checksums = checksum_blocks(buffer.data().substr(0, part.bytes), part.checksum);
    part.checksum.add(buffer.data().substr(part.bytes));
    part.index = index_of_sections(buffer.size(), *table, block_checksums);
    const std::string sections = *table + block_checksums;
    part.checksum.add(sections);
    buffer.append(sections);
}

}  // namespace

std::chrono::nanoseconds SnapshotDraft::growth_time() const {
    std::chrono::nanoseconds time = awaited_growth;
    for (const Part& part : parts) {
        time += part.buffer ? part.buffer->growth_time() : std::chrono::nanoseconds();
    }
    return time;
}

void refuse_overlap(SnapshotDraft& draft, std::string_view reason) {
    draft.failure = concat({reason, ", so later copies will not overlap the training"});
    if (draft.is_overlap_unsafe != nullptr) {
        *draft.is_overlap_unsafe = true;
    }
}

void plan_copies(SnapshotDraft::Part& part, const std::vector<std::string_view>& buffers, DeviceMemory& memory) {
    std::uint64_t size = 0;
    for (const std::string_view buffer : buffers) {
        size += buffer.size();
    }
    std::uint64_t offset = part.buffer ? part.buffer->size() : 0;
    if (part.buffer && !part.buffer->extend(size)) {
        memory.append(*part.buffer, buffers);
        return;
    }
    const bool can_plan_host_memory = can_copy_host_memory_safely();
    for (const std::string_view buffer : buffers) {
        const bool is_device = memory.await_work(buffer);
        if (is_device || (can_plan_host_memory && buffer.size() >= kMinPlannedHostBytes)) {
            part.plan.push_back({buffer, kCheckpointHeaderBytes + offset});
        } else if (part.buffer) {
            part.buffer->write_at(offset, buffer);
        }
        offset += buffer.size();
    }
}

bool prepare_background_copy(SnapshotDraft& draft) try {
    bool has_plan = false;
    for (SnapshotDraft::Part& part : draft.parts) {
        if (!draft.failure.empty() || part.plan.empty()) {
            continue;
        }
        if (!part.buffer || part.buffer->mapping() != nullptr) {
            has_plan = true;
            continue;
        }
        DeviceMemory memory;
        for (const PlannedCopy& copy : std::exchange(part.plan, {})) {
            memory.write_at(*part.buffer, copy.position - kCheckpointHeaderBytes, copy.from);
        }
    }
    return has_plan;
} catch (const NoRoom& error) {
    draft.failure = error.what();
    return false;
}

std::uint64_t pack_draft(SnapshotDraft& draft) {
    std::uint64_t folder_bytes = 0;
    for (SnapshotDraft::Part& part : draft.parts) {
        if (part.lender) {
            collect_slices(draft, part);
        }
        if (!part.buffer || !draft.failure.empty()) {
            continue;
        }
        try {
            if (!part.plan.empty() && !has_expected_sums(part)) {
                refuse_overlap(draft, "the copy differs from the state at that step");
                continue;
            }
            part.bytes = part.buffer->size();
            if (part.folder) {
                part.folder->move_into(*part.buffer);
                part.folder.reset();
            }
            folder_bytes += part.buffer->size() - part.bytes;
            if (part.table) {
                append_index(part);
            } else {
                part.checksum.add(part.buffer->data());
            }
        } catch (const ddlaunch::CheckpointError& error) {
            draft.failure = error.what();
        }
    }
    return folder_bytes;
}

}  // namespace ddl::state
