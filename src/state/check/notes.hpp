// Encodes the notes that an agent stores beside a snapshot, and finds them again. README.md has the format.
//
// These functions do no I/O. Each kind of note begins with its own magic bytes, so a reader skips all other kinds.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "wire/word_codec.hpp"

namespace ddl::state {

// The samples of the run that took the snapshot.
inline constexpr std::string_view kSamplesMagic = "DDLCHEK1";
// The samples of a resume that differed from that run.
inline constexpr std::string_view kResumeSamplesMagic = "DDLAGIN1";
inline constexpr std::string_view kSetupMagic = "DDLSETU1";
inline constexpr std::string_view kStepsMagic = "DDLSTEP1";
// This note has no body. It says that the snapshot was taken before a planned stop.
inline constexpr std::string_view kStopMagic = "DDLSTOP1";

[[nodiscard]] std::string frame_note(std::string_view magic, std::string_view body);
// Returns the bodies of all whole notes of one kind in `bytes`.
[[nodiscard]] std::vector<std::string_view> bodies_of_notes(std::string_view magic, std::string_view bytes);

template <class Body>
[[nodiscard]] std::string note_of(std::string_view magic, Body body) {
    return frame_note(magic, wire::encode_fields(std::move(body)));
}

template <class Body>
[[nodiscard]] std::vector<Body> notes_in(std::string_view magic, std::string_view bytes) {
    std::vector<Body> notes;
    for (const std::string_view body : bodies_of_notes(magic, bytes)) {
        if (std::optional<Body> decoded = wire::decode_fields<Body>(body)) {
            notes.push_back(std::move(*decoded));
        }
    }
    return notes;
}

}  // namespace ddl::state
