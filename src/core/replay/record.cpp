#include "core/replay/record.hpp"

#include "core/replay/record_fields.hpp"
#include "wire/json_writer.hpp"

namespace ddl::core {
namespace {

template <class Record>
std::string json_line_of(Record& record) {
    std::string line;
    wire::JsonWriter(line, wire::JsonMode::kExact).write(record);
    return line + '\n';
}

}  // namespace

std::string record_line(StartRecord record) {
    return json_line_of(record);
}

std::string record_line(EventRecord record) {
    return json_line_of(record);
}

std::string record_line(EffectRecord record) {
    return json_line_of(record);
}

}  // namespace ddl::core
