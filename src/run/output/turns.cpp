#include "run/output/turns.hpp"

#include <algorithm>

namespace ddl::run {

std::vector<Turn> in_turns(const std::vector<int>& writers, const std::map<int, std::string>& texts) {
    struct Left {
        std::string_view text;
        std::ptrdiff_t lines = 0;
        std::ptrdiff_t turns = 0;
    };
    std::map<int, Left> left;
    for (const auto& [writer, text] : texts) {
        left[writer] = {text, std::ranges::count(text, '\n'), std::ranges::count(writers, writer)};
    }
    std::vector<Turn> turns;
    for (const int writer : writers) {
        Left& own = left[writer];
        if (own.text.empty()) {
            continue;
        }
        std::size_t end = own.turns == 1 ? own.text.size() : 0;
        // Round the number of lines down. The first turn may belong to a write whose text was already read in the
        // previous batch, before the kernel reported it.
        for (auto share = own.turns == 1 ? 0 : own.lines / own.turns; share > 0; --share, --own.lines) {
            end = own.text.find('\n', end) + 1;
        }
        if (end > 0) {
            turns.push_back({writer, own.text.substr(0, end)});
        }
        own.text.remove_prefix(end);
        --own.turns;
    }
    return turns;
}

}  // namespace ddl::run
