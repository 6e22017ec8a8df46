#include "plan/launchers/foreign_line.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "plan/flags/flag_words.hpp"
#include "plan/flags/typed_flag.hpp"
#include "plan/pasted_text.hpp"
#include "plan/quoted.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

Result<const ForeignFlag*> by_long_name(std::span<const ForeignFlag> table, const std::string& word) {
    const std::string name = underscored(word.substr(2));
    std::vector<const ForeignFlag*> shortened;
    std::vector<std::string> names;
    for (const ForeignFlag& flag : table) {
        if (flag.name == name || (!flag.other.empty() && flag.other == name)) {
            return &flag;
        }
        if (!name.empty() && (flag.name.starts_with(name) || flag.other.starts_with(name))) {
            shortened.push_back(&flag);
        }
        names.emplace_back(flag.name);
    }
    if (shortened.size() == 1) {
        return shortened.front();
    }
    if (shortened.size() > 1) {
        return ambiguous_flag(word, {"--" + std::string(shortened[0]->name), "--" + std::string(shortened[1]->name)});
    }
    const std::optional<std::string> nearest = nearest_name(name, names);
    return no_such_flag(word, nearest ? "--" + *nearest : nearest);
}

// A second name of several letters (-np) goes before a letter; a value behind that (-Hfile) is split off in `word`.
Result<const ForeignFlag*> by_short_name(std::span<const ForeignFlag> table, FlagWord& word) {
    const std::string name = underscored(word.name.substr(1));
    for (const ForeignFlag& flag : table) {
        if (name.size() > 1 && flag.other == name) {
            return &flag;
        }
    }
    for (const ForeignFlag& flag : table) {
        if (flag.letter == word.text[1] && name.size() == 1) {
            return &flag;
        }
        if (flag.letter == word.text[1] && !flag.value.empty()) {
            word = {word.text, word.text.substr(0, 2), word.text.substr(2)};
            return &flag;
        }
    }
    return no_such_flag(word.name, std::nullopt);
}

Result<void> take_foreign(std::span<const ForeignFlag> table, FlagWords& line, FlagWord word, ForeignWords& result) {
    const Result<const ForeignFlag*> flag =
        word.is_long() ? by_long_name(table, word.name) : by_short_name(table, word);
    // A flag of ours in full goes before one without effect that it would be short for.
    if (const std::string name = word.is_long() ? underscored(word.name.substr(2)) : "";
        is_flag_in_full(name) && (!flag || ((*flag)->support == Support::kNoEffect && (*flag)->name != name))) {
        const Flag own = flags_for_name(name).front();
        Result<std::string> value = line.value_of(word, info(own).value);
        return value ? set_typed(result.own, own, std::move(*value)) : unexpected(value.error());
    }
    if (!flag) {
        return unexpected(flag.error());
    }
    if ((*flag)->support == Support::kRefused) {
        return fail(word.name + ": " + std::string((*flag)->meaning));
    }
    Result<std::string> value = line.value_of(word, (*flag)->value);
    if (!value) {
        return unexpected(value.error());
    }
    if (const std::string flaw = why_pasted_at_edge(*value); !flaw.empty()) {
        return fail(word.name + ": " + quoted(*value) + " " + flaw);
    }
    if (const std::string name = underscored(word.name.substr(2));
        word.is_long() && name != (*flag)->name && name != (*flag)->other) {
        result.shortened.emplace(word.name, (*flag)->name);
    }
    result.values.insert_or_assign(std::string((*flag)->name), std::move(*value));
    return {};
}

// "-qm", "-qt3": switches share their dash with the next flag.
Result<void> take_word(std::span<const ForeignFlag> table, FlagWords& line, FlagWord word, ForeignWords& result) {
    const auto is_known = [table](FlagWord copy) {
        return by_short_name(table, copy).has_value();
    };
    while (!word.is_long() && word.name.size() > 2 && !is_known(word)) {
        const auto first = std::ranges::find(table, word.text[1], &ForeignFlag::letter);
        if (first == table.end() || first->support == Support::kRefused ||
            std::ranges::count(table, word.text[2], &ForeignFlag::letter) == 0) {
            break;
        }
        result.values.insert_or_assign(std::string(first->name), "1");
        word.text.erase(1, 1);
        word.name.erase(1, 1);
    }
    return take_foreign(table, line, std::move(word), result);
}

}  // namespace

Result<ForeignWords> read_foreign_line(std::span<const ForeignFlag> table, const std::vector<std::string>& words) {
    FlagWords line(words);
    ForeignWords result;
    const Result<void> read =
        line.read([table, &line, &result](FlagWord word) { return take_word(table, line, std::move(word), result); });
    if (!read) {
        return unexpected(read.error());
    }
    result.own.lost_value = line.lost_value();
    result.program = line.rest();
    result.script = line.rest_without_separator();
    return result;
}

Result<Requested> translate_line(std::span<const ForeignFlag> table, const std::vector<std::string>& words,
                                 const std::function<Result<Requested>(ForeignWords)>& open) {
    Result<ForeignWords> read = read_foreign_line(table, words);
    if (!read) {
        return unexpected(read.error());
    }
    if (read->has("help")) {
        Requested help;
        help.set(Flag::kHelp, {"1", "--help", true});
        return help;
    }
    const Requested own = std::move(read->own);
    if (own.is_on(Flag::kVersion)) {
        return own;
    }
    Result<Requested> requested = open(std::move(*read));
    if (!requested) {
        return unexpected(own.lost_value.value_or(requested.error()));
    }
    if (const Result<void> added = add_own_flags(*requested, own); !added) {
        return unexpected(added.error());
    }
    return requested;
}

void pass_on_common(std::span<const ForeignFlag> table, const ForeignWords& words, Requested& requested) {
    for (const auto& [name, flag] : {std::pair{"quiet", Flag::kQuiet}, std::pair{"dry_run", Flag::kDryRun}}) {
        if (words.has(name)) {
            requested.set(flag, {"1", "--" + std::string(name), true});
        }
    }
    std::vector<std::string> names;
    for (const ForeignFlag& flag : table) {
        if (flag.support == Support::kNoEffect && words.has(flag.name)) {
            names.push_back("--" + std::string(flag.name));
        }
    }
    if (!names.empty()) {
        requested.notes.push_back("ignored (no effect): " + join(names, ", "));
    }
}

std::string foreign_help(std::string_view usage, std::span<const ForeignFlag> table) {
    constexpr std::size_t kColumn = 34;
    std::string text = std::string(usage) + "\n\n";
    for (const ForeignFlag& flag : table) {
        if (flag.support == Support::kRefused) {
            continue;
        }
        const std::string effect = flag.support == Support::kNoEffect ? "ignored (no effect): " : "";
        text += help_line(flag.letter, flag.name, flag.value, effect + std::string(flag.meaning), kColumn);
    }
    return text;
}

}  // namespace ddl::plan
