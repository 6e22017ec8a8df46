#include "state/engine/resume_codec.hpp"

#include "wire/word_codec.hpp"

namespace ddl::wire {

DDL_FIELDS(SnapshotId, run, generation, step, nonce, world_size, layout, key, lineage)
DDL_FIELDS(PartName, snapshot, index)
DDL_FIELDS(CheckpointMark, generation, sequence, training, run, step, durability)

}  // namespace ddl::wire

namespace ddl::state {

DDL_FIELDS(PartRange, snapshot, first, end)
DDL_FIELDS(Contact, secret, socket_name, port, address, named_address)
DDL_FIELDS(Location, host, rack)
DDL_FIELDS(NeededSize, world_size, nodes, least_nodes)
DDL_FIELDS(Peer, rank, contact, uses_disk)
DDL_FIELDS(HolderMap::Range, first, end, is_on_disk, nodes)
DDL_FIELDS(HolderMap::Node, rank, contact)
DDL_FIELDS(HolderMap, ranges, nodes)
DDL_FIELDS(PartSource, part, rank, is_on_disk)
DDL_FIELDS(ResumeTask::Fetch, source, contact)
DDL_FIELDS(ResumeOffer, node, contact, unusable, damage, in_memory, on_disk, rejected, sees_other_key, mark, location,
           unfinished, disk_error, preserved, can_preserve, shares_listing)
DDL_FIELDS(ResumeTask, secret, chosen, next, on_disk, older, preserved, can_preserve, rejected, incomplete,
           misses_parts, fetches, stays, holder, heirs, checks, error, needed, needs_listings, warnings, outcome,
           holders)

std::string encode_resume_offer(const ResumeOffer& offer) {
    return wire::encode_fields(offer);
}

std::optional<ResumeOffer> decode_resume_offer(std::string_view bytes) {
    return wire::decode_fields<ResumeOffer>(bytes);
}

std::string encode_resume_task(const ResumeTask& task) {
    return wire::encode_fields(task);
}

std::optional<ResumeTask> decode_resume_task(std::string_view bytes) {
    return wire::decode_fields<ResumeTask>(bytes);
}

std::string encode_holder_map(const HolderMap& holders) {
    return wire::encode_fields(holders);
}

std::optional<HolderMap> decode_holder_map(std::string_view bytes) {
    return wire::decode_fields<HolderMap>(bytes);
}

}  // namespace ddl::state
