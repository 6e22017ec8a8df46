#include "wire/launched_files.hpp"

#include <utility>

#include "base/concat.hpp"

namespace ddl::wire {
namespace {

// The first byte of a note's text says whether the batch goes on in the next note.
constexpr std::string_view kBatchGoesOn = "+";
constexpr std::string_view kBatchEnds = ".";
constexpr std::size_t kBatchBytesPerNote = kMaxNoteTextBytes - 32;

// All numbers have the same count of digits, so the keys sort as the numbers do, and before kEditsTakenKey.
std::string key_of_launched_note(std::size_t number) {
    return concat({kLaunchedNotePrefix, std::to_string(1'000'000 + number)});
}

}  // namespace

LaunchedFiles decode_launched_files(const std::vector<JobNote>& notes, std::uint64_t generation) {
    LaunchedFiles files;
    std::string batch;
    for (std::size_t number = 0; number < notes.size(); ++number) {
        const JobNote& note = notes[number];
        // A note that is older than the first one is left over from a longer sequence.
        if (note.key != key_of_launched_note(number) || note.generation < notes.front().generation) {
            break;
        }
        batch += note.text.substr(note.text.empty() ? 0 : 1);
        if (note.text.starts_with(kBatchEnds)) {
            using Batch = std::vector<LaunchedFile>;
            for (const LaunchedFile& file : decode_fields<Batch>(std::exchange(batch, {})).value_or(Batch())) {
                files.by_path[file.path] = file;
            }
            files.next_note = number + 1;
        }
    }
    files.are_replaced = !notes.empty() && notes.back().key == kEditsTakenKey &&
                         notes.front().generation <= notes.back().generation && notes.back().generation < generation;
    return files;
}

std::vector<JobNote> encode_launched_files(std::vector<LaunchedFile> batch, std::size_t first_note) {
    const std::string bytes = encode_fields(std::move(batch));
    std::vector<JobNote> notes;
    for (std::size_t at = 0; at < bytes.size(); at += kBatchBytesPerNote) {
        const std::string_view mark = at + kBatchBytesPerNote < bytes.size() ? kBatchGoesOn : kBatchEnds;
        notes.push_back(
            {key_of_launched_note(first_note + notes.size()), concat({mark, bytes.substr(at, kBatchBytesPerNote)})});
    }
    return notes;
}

UserMessage refusal_of_edit(const std::string& path) {
    return {.what = path + " has changed since the launch",
            .why = "the restart would not run what was launched",
            .outcome = "the snapshots are kept",
            .remedy = "restore the file and launch again, or accept the change with --resume=latest"};
}

}  // namespace ddl::wire
