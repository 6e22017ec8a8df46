#include "state/api/native_weights.hpp"

#include <algorithm>
#include <cctype>
#include <functional>

#include "base/text.hpp"
#include "state/check/float_format.hpp"

namespace ddl::state {
namespace {

constexpr std::string_view kWeightWords = "weight weights bias biases params parameters";
constexpr std::string_view kMetricWords =
    "loss losses metric metrics acc accuracy accuracies scores best history stats grad grads gradient gradients";

// Splits a name such as "state.bestLoss_2" into "state", "best" and "loss".
std::vector<std::string> words_of_name(std::string_view name) {
    std::vector<std::string> words(1);
    unsigned char previous = 0;
    for (const char one : name) {
        const auto letter = static_cast<unsigned char>(one);
        if (std::isalpha(letter) != 0) {
            if (std::isalpha(previous) == 0 || (std::isupper(letter) != 0 && std::islower(previous) != 0)) {
                words.emplace_back();
            }
            words.back() += static_cast<char>(std::tolower(letter));
        }
        previous = letter;
    }
    return words;
}

bool is_among(std::string_view list, const std::string& word) {
    return std::ranges::contains(split(list, ' '), word);
}

}  // namespace

std::set<std::string> names_of_weights(std::span<const ListedPiece> pieces) {
    std::set<std::string> weights;
    std::set<std::string> own_arrays;
    for (const ListedPiece& piece : pieces) {
        const ddlaunch::detail::StatePiece& memory = piece.memory;
        if (!FloatFormat::of(memory.type) || memory.is_module_buffer || memory.is_made_on_load ||
            memory.name.starts_with('.')) {
            continue;
        }
        const std::vector<std::string> words = words_of_name(memory.name);
        if (std::ranges::any_of(words, std::bind_front(is_among, kMetricWords))) {
            continue;
        }
        const bool is_array = !memory.shape.empty();
        if (is_among(kWeightWords, words.back()) || (is_array && piece.stored.kind != PieceKind::kOwn)) {
            weights.insert(memory.name);
        } else if (is_array) {
            own_arrays.insert(memory.name);
        }
    }
    return weights.empty() ? own_arrays : weights;
}

}  // namespace ddl::state
