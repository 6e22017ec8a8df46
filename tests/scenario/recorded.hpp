// Reads a line of --debug-log, which core::record_line() has written.
#pragma once

#include <string_view>

#include "base/result.hpp"
#include "core/replay/record_fields.hpp"
#include "wire/json_reader.hpp"
#include "wire/json_text.hpp"

namespace ddl::scenario {

// The error names the field that was not understood.
template <class Record>
Result<Record> recorded(std::string_view line) {
    const Result<nlohmann::json> object = wire::parse_json_object(line, "the line");
    if (!object) {
        return unexpected(object.error());
    }
    Record record;
    wire::JsonReader reader(*object, wire::JsonMode::kExact);
    fields(reader, record);
    if (!reader.error().empty()) {
        return fail(reader.error());
    }
    return record;
}

}  // namespace ddl::scenario
