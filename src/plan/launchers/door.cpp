#include "plan/launchers/door.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "plan/flags/typed_flag.hpp"
#include "plan/pasted_text.hpp"
#include "plan/quoted.hpp"

namespace ddl::plan {

namespace {

std::string underscored(std::string_view name) {
    std::string text(name);
    std::replace(text.begin(), text.end(), '-', '_');
    return text;
}

bool looks_like_flag(const std::string& word) {
    return word.size() > 1 && word.front() == '-' && !parse_seconds(std::string_view(word).substr(1)) &&
           word.substr(0, word.find('=')).find(' ') == std::string::npos;
}

class Reader {
public:
    Reader(std::span<const DoorFlag> table, const std::vector<std::string>& words) : table_(table), words_(words) {
    }

    Result<DoorWords> read() {
        while (next_ < words_.size() && looks_like_flag(words_[next_])) {
            const std::string& word = words_[next_++];
            if (word == "--") {
                break;
            }
            if (const Result<void> taken = take(word); !taken) {
                return tl::unexpected(taken.error());
            }
        }
        result_.program.assign(words_.begin() + static_cast<std::ptrdiff_t>(next_), words_.end());
        return std::move(result_);
    }

private:
    Result<void> take(const std::string& word) {
        const bool attached = is_attached(word);
        const std::size_t equals = attached ? 1 : word.find('=');
        const std::string name = word.substr(0, attached ? 2 : equals);
        const std::optional<std::string> attached_value =
            equals == std::string::npos ? std::nullopt : std::optional(word.substr(equals + 1));
        const Result<const DoorFlag*> flag = name.starts_with("--") ? by_name(name) : by_letter(name);
        const FlagInfo* own = own_flag(name);
        // A flag of ours in full goes before what it would be short for.
        if (own != nullptr && flag && (*flag)->door_class == DoorClass::kNoEffect &&
            (*flag)->name != underscored(own->name)) {
            return take_own(*own, name, attached_value);
        }
        if (!flag) {
            return own == nullptr ? tl::unexpected(flag.error()) : take_own(*own, name, attached_value);
        }
        if ((*flag)->door_class == DoorClass::kRefused) {
            return fail(name + ": " + std::string((*flag)->meaning));
        }
        Result<std::string> value = value_for(name, (*flag)->value, attached_value);
        if (!value) {
            return tl::unexpected(value.error());
        }
        if (const std::string flaw = why_pasted_at_edge(*value); !flaw.empty()) {
            return fail(name + ": " + quoted(*value) + " " + flaw);
        }
        result_.values.insert_or_assign(std::string((*flag)->name), std::move(*value));
        return {};
    }

    // A second name of several letters may also stand behind one dash: -np.
    [[nodiscard]] const DoorFlag* by_other_name(const std::string& word) const {
        const std::string name = underscored(word.substr(1, word.find('=') - 1));
        const auto found = std::find_if(table_.begin(), table_.end(), [&name](const DoorFlag& flag) {
            return name.size() > 1 && flag.other == name;
        });
        return found == table_.end() ? nullptr : &*found;
    }

    Result<void> take_own(const FlagInfo& own, const std::string& name, const std::optional<std::string>& attached) {
        Result<std::string> value = value_for(name, own.value, attached);
        return value ? set_typed(result_.own, own.flag, std::move(*value)) : tl::unexpected(value.error());
    }

    // `placeholder`: of the value; empty for a switch.
    Result<std::string> value_for(const std::string& name, std::string_view placeholder,
                                  const std::optional<std::string>& attached) {
        if (placeholder.empty()) {
            return attached ? fail(name + ": takes no value, but " + quoted(*attached) + " was given")
                            : Result<std::string>("1");
        }
        if (attached) {
            return *attached;
        }
        if (next_ < words_.size() && !looks_like_flag(words_[next_])) {
            return words_[next_++];
        }
        return fail(name + ": needs a value (" + std::string(placeholder) + ")");
    }

    static const FlagInfo* own_flag(const std::string& word) {
        const std::string name = word.starts_with("--") ? underscored(word.substr(2)) : "";
        for (const FlagInfo& entry : flag_table()) {
            if (underscored(entry.name) == name) {
                return &entry;
            }
        }
        return nullptr;
    }

    // -Hfile
    [[nodiscard]] bool is_attached(const std::string& word) const {
        return word.size() > 2 && by_other_name(word) == nullptr && word[1] != '-' && word[2] != '=' &&
               std::any_of(table_.begin(), table_.end(),
                           [&word](const DoorFlag& flag) { return flag.letter == word[1] && !flag.value.empty(); });
    }

    Result<const DoorFlag*> by_letter(const std::string& word) const {
        if (const DoorFlag* flag = by_other_name(word)) {
            return flag;
        }
        for (const DoorFlag& flag : table_) {
            if (word.size() == 2 && flag.letter == word[1]) {
                return &flag;
            }
        }
        return fail(word + ": no such flag; see --help");
    }

    Result<const DoorFlag*> by_name(const std::string& word) const {
        const std::string name = underscored(word.substr(2));
        std::vector<const DoorFlag*> shortened;
        std::vector<std::string> names;
        for (const DoorFlag& flag : table_) {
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
            return fail(word + ": can mean --" + std::string(shortened[0]->name) + " or --" +
                        std::string(shortened[1]->name) + "; write more of it");
        }
        if (const std::string flaw = why_pasted(word); !flaw.empty()) {
            return fail(quoted(word) + " " + flaw);
        }
        const std::optional<std::string> nearest = nearest_name(name, names);
        return fail(word + ": no such flag; " + (nearest ? "did you mean --" + *nearest + "?" : "see --help"));
    }

    std::span<const DoorFlag> table_;
    const std::vector<std::string>& words_;
    std::size_t next_ = 0;
    DoorWords result_;
};

}  // namespace

Result<DoorWords> read_door(std::span<const DoorFlag> table, const std::vector<std::string>& words) {
    return Reader(table, words).read();
}

Result<Requested> go_through(std::span<const DoorFlag> table, const std::vector<std::string>& words,
                             const std::function<Result<Requested>(DoorWords)>& open) {
    Result<DoorWords> read = read_door(table, words);
    if (!read) {
        return tl::unexpected(read.error());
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
    if (requested) {
        if (const Result<void> added = add_own_flags(*requested, own); !added) {
            return tl::unexpected(added.error());
        }
    }
    return requested;
}

void pass_on_common(std::span<const DoorFlag> table, const DoorWords& words, Requested& requested) {
    for (const auto& [name, flag] : {std::pair{"quiet", Flag::kQuiet}, std::pair{"dry_run", Flag::kDryRun}}) {
        if (words.has(name)) {
            requested.set(flag, {"1", "--" + std::string(name), true});
        }
    }
    std::vector<std::string> names;
    for (const DoorFlag& flag : table) {
        if (flag.door_class == DoorClass::kNoEffect && words.has(flag.name)) {
            names.push_back("--" + std::string(flag.name));
        }
    }
    if (!names.empty()) {
        requested.notes.push_back("no effect here: " + join(names, ", "));
    }
}

std::string door_help(std::string_view usage, std::span<const DoorFlag> table) {
    constexpr std::size_t kColumn = 34;
    std::string text = std::string(usage) + "\n\n";
    for (const DoorFlag& flag : table) {
        if (flag.door_class == DoorClass::kRefused) {
            continue;
        }
        std::string line = flag.letter == '\0' ? "      --" : std::string("  -") + flag.letter + ", --";
        line += std::string(flag.name) + (flag.value.empty() ? "" : " " + std::string(flag.value));
        line.append(line.size() + 2 <= kColumn ? kColumn - line.size() : 2, ' ');
        text += line + (flag.door_class == DoorClass::kNoEffect ? "no effect here: " : "") + std::string(flag.meaning);
        text += '\n';
    }
    return text;
}

}  // namespace ddl::plan
