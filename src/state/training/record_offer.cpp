#include "state/training/record_offer.hpp"

#include <sys/stat.h>

#include "base/concat.hpp"
#include "state/format/checksum.hpp"
#include "state/training/node_storage.hpp"
#include "state/training/record_copy.hpp"
#include "wire/word_codec.hpp"

namespace ddl::state {

struct RecordRequest {
    std::string directory{};
    std::uint64_t listing = 0;
};
DDL_FIELDS(RecordRequest, directory, listing)

struct OfferedRecord {
    std::string text{};
    bool is_finished = false;
    std::vector<std::uint64_t> steps{};
};
DDL_FIELDS(OfferedRecord, text, is_finished, steps)

std::uint64_t listing_of(const std::string& directory) {
    Checksum names;
    for (const auto& [key, files] : list_or_warn(directory)) {
        struct stat facts {};
        if (!files.record.empty() && ::stat(concat({directory, "/", files.record}).c_str(), &facts) == 0) {
            names.add(
                concat({files.record, std::to_string(facts.st_mtim.tv_sec), std::to_string(facts.st_mtim.tv_nsec)}));
        }
    }
    return names.value();
}

std::string records_to_offer(const std::string& directory, std::uint64_t listing_of_lead) {
    if (listing_of(directory) == listing_of_lead) {
        return "";
    }
    std::vector<OfferedRecord> records;
    // Only the disk is read here, so the storage needs no agent socket.
    NodeStorage disk("", 0);
    for (const StoredTraining& one : trainings_to_offer(disk, directory)) {
        records.push_back({encode_training_record(one.record), one.is_finished, {one.steps.begin(), one.steps.end()}});
    }
    return wire::encode_fields(records);
}

void add_offered_records(std::vector<StoredTraining>& trainings, std::string_view offer) {
    const auto records = wire::decode_fields<std::vector<OfferedRecord>>(offer);
    for (const auto& [text, is_finished, steps] : records.value_or(std::vector<OfferedRecord>())) {
        if (const auto record = decode_training_record(text)) {
            trainings.push_back({*record, is_finished, {steps.begin(), steps.end()}});
        }
    }
}

std::string request_for_records(const std::string& directory) {
    return wire::encode_fields(RecordRequest{directory, listing_of(directory)});
}

std::string answer_for_records(const std::string& request) {
    const auto asked = wire::decode_fields<RecordRequest>(request);
    return asked ? records_to_offer(asked->directory, asked->listing) : "";
}

}  // namespace ddl::state
