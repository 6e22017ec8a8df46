// Arbitrary bytes as the requests of a collective, and as its result.
#include "fuzz_target.hpp"
#include "worker/collectives/records.hpp"

using namespace ddl;
using namespace ddl::worker;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const std::string bytes(reinterpret_cast<const char*>(data), size);
    for (const std::string& second : {bytes, bytes.substr(0, 40), bytes.substr(size / 2)}) {
        const CollectiveResult result = combine_requests({bytes, second});
        fuzz::promise(result ? result->size() <= 2 : !result.error().message.empty(), "a result or a reason");
    }
    const CollectiveResult result = decode_result(bytes, {CollectiveKind::kAllGather, 2}, 2);
    fuzz::promise(
        !result || decode_result(encode_result(result), {CollectiveKind::kAllGather, 2}, 2).value() == *result,
        "what is read can be written");
    fuzz::promise(!result || !bytes.starts_with('p') || bytes.starts_with(encode_result(result)),
                  "a packed result has one form");
    fuzz::promise(!result || (result->size() == 2 && result->back().size() == 2), "a result fits the caller's buffer");
    return 0;
}
