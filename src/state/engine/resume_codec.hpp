// These functions serialize a ResumeOffer, a ResumeTask and a HolderMap for the store. They do no I/O.
//
// The decoders ignore any bytes after the end of the record.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "state/engine/resume_plan.hpp"

namespace ddl::state {

[[nodiscard]] std::string encode_resume_offer(const ResumeOffer& offer);
[[nodiscard]] std::optional<ResumeOffer> decode_resume_offer(std::string_view bytes);
[[nodiscard]] std::string encode_resume_task(const ResumeTask& task);
[[nodiscard]] std::optional<ResumeTask> decode_resume_task(std::string_view bytes);
[[nodiscard]] std::string encode_holder_map(const HolderMap& holders);
[[nodiscard]] std::optional<HolderMap> decode_holder_map(std::string_view bytes);

}  // namespace ddl::state
