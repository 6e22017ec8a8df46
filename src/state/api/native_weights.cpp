#include "state/api/native_weights.hpp"

#include <algorithm>
#include <cctype>
#include <functional>

#include "base/text.hpp"
#include "state/check/float_format.hpp"

namespace ddl::state {
namespace {

constexpr std::string_view kWeightWords = "weight weights params parameters";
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

// A metric may have any name, so other arrays count only in a program that calls nothing its weights.
std::set<std::string> names_of_weights(std::span<const ListedPiece> pieces) {
    std::set<std::string> named;
    std::set<std::string> biases;
    std::set<std::string> shared_arrays;
    std::set<std::string> own_arrays;
    for (const ListedPiece& piece : pieces) {
        const ddlaunch::detail::StatePiece& memory = piece.memory;
        const std::vector<std::string> words = words_of_name(memory.name);
        if (!FloatFormat::of(memory.type) || memory.is_module_buffer || memory.is_made_on_load ||
            memory.name.starts_with('.') || std::ranges::any_of(words, std::bind_front(is_among, kMetricWords))) {
            continue;
        }
        if (is_among(kWeightWords, words.back())) {
            named.insert(memory.name);
        } else if (is_among("bias biases", words.back())) {
            biases.insert(memory.name);
        } else if (!memory.shape.empty()) {
            (piece.stored.kind == PieceKind::kOwn ? own_arrays : shared_arrays).insert(memory.name);
        }
    }
    const std::set<std::string>& arrays = shared_arrays.empty() ? own_arrays : shared_arrays;
    std::set<std::string> weights = named.empty() ? arrays : named;
    weights.merge(biases);
    return weights;
}

}  // namespace ddl::state
