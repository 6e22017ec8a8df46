// Arbitrary bytes as a control message: nothing throws, and what was understood goes there and back.
#include "fuzz_target.hpp"
#include "wire/control/message.hpp"

using namespace ddl;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    control::Reader reader;
    auto message = reader.take({{reinterpret_cast<const char*>(data), size}, false}).value_or(std::nullopt);
    if (!message) {
        return 0;
    }
    if (const auto* status = std::get_if<wire::JobStatus>(&message->body)) {
        fuzz::promise(wire::status_json(*status).find_first_of("\n\x1b") == std::string::npos, "texts stay text");
    }
    const std::vector<wire::ControlChunk> chunks = control::chunks_of(*message);
    for (const wire::ControlChunk& chunk : chunks) {
        message = reader.take(chunk).value_or(std::nullopt);
    }
    fuzz::promise(message && control::chunks_of(*message) == chunks, "a message is understood again");
    return 0;
}
