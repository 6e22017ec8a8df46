// Arbitrary bytes as a checkpoint's file, as its name, and as what ranks and agents say about checkpoints.
#include <sys/mman.h>

#include <filesystem>

#include "base/text.hpp"
#include "ddlaunch/state.hpp"
#include "fuzz_target.hpp"
#include "state/check/finding.hpp"
#include "state/checkpoints/load_plan.hpp"
#include "state/checkpoints/shards.hpp"
#include "state/engine/resume_codec.hpp"
#include "state/format/checksum.hpp"
#include "state/format/part_format.hpp"
#include "state/format/record.hpp"
#include "state/memory/image.hpp"
#include "wire/job_note.hpp"
#include "wire/memory_advice.hpp"
#include "wire/part_request.hpp"

using namespace ddl;
using namespace ddl::state;

namespace {

void read_as_file(std::string_view bytes) {
    ByteStream file(os::Fd(::memfd_create("file", 0)), "file");
    fuzz::promise(::pwrite(file.fd(), bytes.data(), bytes.size(), 0) == std::ssize(bytes), "the input is written");
    const CheckpointHeader header = decode_header(bytes).value_or(CheckpointHeader());
    try {
        if (const auto image = Image::read(file, header.stamp, {})) {
            const std::string_view data = image->bytes().substr(kCheckpointHeaderBytes);
            const CheckpointHeader sound{header.format, header.stamp, data.size(), checksum_of(data)};
            fuzz::promise(bytes.starts_with(encode_header(sound) + std::string(data)), "a writer made this");
            fuzz::promise(!image->is_shard_list() || shard_count(*image) > 0, "a list has a shard");
        }
    } catch (const ddlaunch::CheckpointError&) {
        fuzz::promise(!has_known_format(header), "damage is no exception");
    }
}

void read_as_snapshot(std::string_view bytes) {
    const auto id = wire::snapshot_in_name(bytes);
    fuzz::promise(!id || bytes.starts_with(wire::to_text(*id)), "a snapshot has one name");
    const auto name = wire::parse_part_name(bytes);
    fuzz::promise(!name || (id == name->snapshot && name->index <= id->world_size), "a part is one of its snapshot");
    fuzz::promise(wire::failed_loads_in_name(bytes) == 0 || (id && !name), "a count of failed loads is no part");
    const auto request = wire::decode_part_request(bytes);
    fuzz::promise(!request || bytes == wire::encode_part_request(*request), "a request has one form");
    const auto answer = wire::decode_part_answer(bytes);
    fuzz::promise(!answer || bytes == wire::encode_part_answer(*answer), "an answer has one form");
    const auto advice = wire::decode_memory_advice(bytes);
    fuzz::promise(!advice || advice->ask_again_in >= wire::kShortestMemoryPoll, "no advice makes a worker spin");
    const auto offer = decode_resume_offer(bytes);
    fuzz::promise(!offer || encode_resume_offer(*offer).size() <= bytes.size(), "an offer is no larger than its bytes");
    const auto task = decode_resume_task(bytes);
    fuzz::promise(!task || encode_resume_task(*task).size() <= bytes.size(), "a task is no larger than its bytes");
    const std::string only_files = std::string(bytes) + encode_trailer({}, 0, 0);
    for (const PartFile& file : decode_part({}, only_files).value_or(PartContents()).files) {
        const std::string path = std::filesystem::path(file.path).lexically_normal();
        fuzz::promise(!path.starts_with('/') && !path.starts_with("../"), "a file stays in its folder");
    }
}

void read_as_training(std::string_view bytes) {
    const auto key = wire::training_in_name(bytes);
    fuzz::promise(!key || bytes.starts_with(wire::training_name(*key)), "a training has one name");
    const auto request = wire::decode_fields<wire::NoteRequest>(bytes);
    fuzz::promise(!request || wire::encode_fields(*request).size() <= bytes.size(),
                  "a note is no larger than its bytes");
    TrainingRecord record{.remarks = std::string(bytes)};
    record.description.arguments = {std::string(bytes), ""};
    const std::string text = encode_training_record(record);
    fuzz::promise(decode_training_record(text).value_or(TrainingRecord()) == record, "a record keeps any text");
    // The input as further lines in front, where the reader finds them first, with a checksum that fits.
    const std::size_t second_line = text.find('\n') + 1;
    const std::string body = text.substr(0, second_line) + std::string(bytes) + "\n" + text.substr(second_line);
    if (const auto read = decode_training_record(body + "checksum=" + digest(body))) {
        fuzz::promise(decode_training_record(encode_training_record(*read)).has_value(), "what is read can be written");
    }
}

// The thirds of the input also serve as a tensor at its snapshot, and after a step in each of two runs.
void read_as_notes(std::string_view bytes) {
    const std::string head = "DDLCHEK1" + wire::encode_words({bytes.size(), checksum_of(bytes)});
    fuzz::promise(decode_notes(bytes).size() + decode_notes(head + std::string(bytes)).size() <= bytes.size(),
                  "notes are no larger than their bytes");
    constexpr std::array kTypes{"F32", "F64", "BF16", "F8_E4M3", "U8"};
    const std::size_t size = std::min<std::size_t>(bytes.size() / 3, 200);
    const auto third = [bytes, size, &kTypes](std::size_t index, Moment moment) {
        return Sample{moment, 0, size, std::string(bytes.substr(index * size, size)), {.type = kTypes[size % 5]}};
    };
    const ResumeEvidence evidence{{third(0, Moment::kSnapshot), third(1, Moment::kFirstStep)},
                                  {third(2, Moment::kFirstStep)}};
    fuzz::promise(
        judge_resume(evidence).kind != Finding::Kind::kExact || evidence.earlier[1].bytes == evidence.repeated[0].bytes,
        "only equal bytes are exact");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const std::string_view bytes(reinterpret_cast<const char*>(data), size);
    read_as_file(bytes);
    read_as_snapshot(bytes);
    read_as_training(bytes);
    read_as_notes(bytes);
    if (size >= kCheckpointHeaderBytes) {  // no mutation gets past the checksums by itself
        const std::string_view rest = bytes.substr(kCheckpointHeaderBytes);
        const std::string fields = std::string(bytes.substr(0, 48)) + wire::encode_words({checksum_of(rest)});
        read_as_file(fields + wire::encode_words({checksum_of(fields)}) + std::string(rest));
    }
    const auto stamp = stamp_in_name(bytes);
    fuzz::promise(!stamp || (stamp->run + 1 > 1 && bytes.starts_with(file_name_of(*stamp))), "a stamp has one name");
    fuzz::promise(stamp || !is_shard_name(bytes), "a shard has a stamp");
    const std::string sound = encode_offer({});
    const std::string headed = sound.substr(0, sound.find('\n') + 1).append(bytes);  // no mutation finds the heading
    const auto offer = decode_offer(headed);
    fuzz::promise(!offer || headed.starts_with(encode_offer(*offer)), "an offer has one form");
    const auto task = decode_task(bytes);
    fuzz::promise(!task || bytes.starts_with(encode_task(*task)), "a task has one form");
    const auto mark = wire::decode_mark(bytes);
    fuzz::promise(!mark || bytes.starts_with(wire::encode_mark(*mark)), "a mark has one form");
    const std::uint64_t training = training_in_label(bytes);
    fuzz::promise(training_in_label(encode_label(training)) == training, "a label names its training");
    return 0;
}
