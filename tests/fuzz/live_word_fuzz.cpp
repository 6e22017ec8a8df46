// Arbitrary bytes as a word about a running job: nothing throws, and what was understood goes there and back.
#include "fuzz_target.hpp"
#include "wire/live_word.hpp"

using namespace ddl;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    wire::LiveReader reader;
    auto word = reader.take({{reinterpret_cast<const char*>(data), size}, false});
    if (word) {
        fuzz::promise(wire::status_json((*word)->status).find_first_of("\n\x1b") == std::string::npos,
                      "texts stay text");
        const std::vector<wire::Aside> pieces = wire::pieces_of(**word);
        for (const wire::Aside& piece : pieces) {
            word = reader.take(piece);
        }
        fuzz::promise(word && *word && wire::pieces_of(**word) == pieces, "a word is understood again");
    }
    return 0;
}
