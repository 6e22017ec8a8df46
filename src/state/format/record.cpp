#include "state/format/record.hpp"

#include <algorithm>
#include <map>
#include <type_traits>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::state {

DDL_FIELDS(Variable, name, value_digest)
DDL_FIELDS(Origin, variables, seed, has_drawn)
DDL_FIELDS(SourceFile, path, module, digest, tokens)
DDL_FIELDS(Description, named_by, identity, declared_name, model, checkpoint, arguments, files, outputs, job, job_step,
           requeues, array_task, host, quoted_hosts)

namespace {

constexpr std::string_view kRecordHeading = "ddlaunch training record, format ";
constexpr std::uint64_t kRecordFormat = 1;
constexpr std::string_view kRecordChecksum = "checksum=";

// Escapes backslashes and line breaks, so that the value fits on one line of the record.
std::string escape_value(std::string_view value) {
    std::string text;
    for (const char c : value) {
        text += c == '\\' ? "\\\\" : c == '\n' ? "\\n" : c == '\r' ? "\\r" : std::string(1, c);
    }
    return text;
}

std::string unescape_value(std::string_view text) {
    std::string value;
    for (std::size_t at = 0; at < text.size(); ++at) {
        if (text[at] == '\\' && at + 1 < text.size()) {
            const char c = text[++at];
            value += c == 'n' ? '\n' : c == 'r' ? '\r' : c;
        } else {
            value += text[at];
        }
    }
    return value;
}

// Serialises a struct as one line "name=value" for each member. A vector is written as a line with its size, followed
// by the lines of its elements.
class RecordLineWriter {
public:
    template <class Field>
    void operator()(std::string_view name, Field& field) {
        if constexpr (std::is_integral_v<Field> || std::is_enum_v<Field>) {
            text += concat({name, "=", std::to_string(static_cast<std::uint64_t>(field)), "\n"});
        } else if constexpr (std::is_same_v<Field, std::string>) {
            text += concat({name, "=", escape_value(field), "\n"});
        } else if constexpr (requires { field.size(); }) {
            text += concat({name, "=", std::to_string(field.size()), "\n"});
            for (auto& element : field) {
                (*this)(name, element);
            }
        } else {
            fields(*this, field);
        }
    }

    std::string text;
};

// Parses the lines that RecordLineWriter writes. Each member takes the next unused line with its name. Lines with
// unknown names are ignored, and a member without a line stays empty. So a release can add members without changing the
// format number.
class RecordLineReader {
public:
    explicit RecordLineReader(std::string_view text) {
        for (const std::string_view line : split(text, '\n')) {
            if (const std::size_t equals = line.find('='); equals != std::string_view::npos) {
                values_.emplace(line.substr(0, equals), line.substr(equals + 1));
            }
        }
    }

    template <class Field>
    void operator()(std::string_view name, Field& field) {
        if constexpr (std::is_integral_v<Field> || std::is_enum_v<Field>) {
            field = static_cast<Field>(take_number(name));
        } else if constexpr (std::is_same_v<Field, std::string>) {
            field = unescape_value(take(name));
        } else if constexpr (requires { field.size(); }) {
            for (std::uint64_t left = std::min<std::uint64_t>(take_number(name), values_.size()); left > 0; --left) {
                (*this)(name, field.emplace_back());
            }
        } else {
            fields(*this, field);
        }
    }

private:
    std::string_view take(std::string_view name) {
        const auto first = values_.lower_bound(name);
        if (first == values_.end() || first->first != name) {
            return {};
        }
        return values_.extract(first).mapped();
    }

    std::uint64_t take_number(std::string_view name) {
        std::string_view text = take(name);
        std::uint64_t number = 0;
        return wire::take_field(text, "", number) ? number : 0;
    }

    std::multimap<std::string_view, std::string_view> values_;  // lines with the same name stay in file order
};

template <class Archive>
void visit_record(Archive& archive, TrainingRecord& record) {
    archive("", record.description);
    archive("", record.history);
    archive("remarks", record.remarks);
    archive("", record.profile);
    archive("", record.origin);
}

// Releases up to 0.7.0 described a training by a list of traits, and its siblings by a list of distinctions or, in
// 0.4.0, by the number of its call. Only the sizes of those lists still tell something.
void read_older_lines(RecordLineReader& reader, TrainingRecord& record) {
    constexpr std::uint64_t kTraitsOfRelease07 = 9;
    const auto number_of = [&reader](std::string_view name) {
        std::uint64_t number = 0;
        reader(name, number);
        return number;
    };
    record.profile.keeps_seed |= number_of("traits") == kTraitsOfRelease07;
    record.profile.has_siblings |= number_of("distinctions") > 0 || number_of("call") > 0;
    if (const std::string& host = record.description.host; is_before_0_8(record.profile) && !host.empty()) {
        record.description.quoted_hosts = {host, host.substr(0, host.find('.'))};
    }
}

}  // namespace

std::string encode_training_record(TrainingRecord record) {
    RecordLineWriter writer{concat({kRecordHeading, std::to_string(kRecordFormat), "\n"})};
    visit_record(writer, record);
    return concat({writer.text, kRecordChecksum, digest(writer.text), "\n"});
}

Result<TrainingRecord> decode_training_record(std::string_view text) {
    std::string lines(text);
    std::erase(lines, '\r');  // a record that was copied on Windows may have CRLF line ends
    std::string_view rest = lines;
    std::uint64_t format = 0;
    if (wire::take_field(rest, kRecordHeading, format) && format > kRecordFormat) {
        return fail("was written by a later release of ddlaunch");
    }
    const std::string_view body = std::string_view(lines).substr(0, lines.rfind(kRecordChecksum));
    const bool has_checksum =
        trim(std::string_view(lines).substr(body.size())) == concat({kRecordChecksum, digest(body)});
    TrainingRecord record;
    RecordLineReader reader(body);
    visit_record(reader, record);
    read_older_lines(reader, record);
    if (format != kRecordFormat || !has_checksum) {
        return fail("is damaged");
    }
    return record;
}

std::string output_pattern(std::string_view path) {
    std::string pattern;
    for (const char c : path) {
        if (c < '0' || c > '9') {
            pattern += c;
        } else if (!pattern.ends_with('#')) {
            pattern += '#';
        }
    }
    return pattern;
}

void add_output(Description& description, const std::string& path) {
    constexpr std::size_t kMaxOutputs = 200;
    std::erase_if(description.files,
                  [&path](const SourceFile& file) { return file.path == path && file.module.empty(); });
    const std::string pattern = output_pattern(path);
    if (description.outputs.size() < kMaxOutputs && !std::ranges::contains(description.outputs, pattern)) {
        description.outputs.push_back(pattern);
    }
}

bool is_output_of(const Description& earlier, const SourceFile& file) {
    return file.module.empty() && std::ranges::count(earlier.files, file.path, &SourceFile::path) == 0 &&
           std::ranges::count(earlier.outputs, output_pattern(file.path)) > 0;
}

std::string command_text(const std::vector<std::string>& arguments) {
    std::vector<std::string> shown;
    for (const std::string& argument : arguments) {
        const bool is_plain = !argument.empty() && argument.find_first_of(" \t\n'\"\\$`&|;<>()") == std::string::npos;
        std::string escaped;
        for (const char c : argument) {
            escaped += c == '\'' ? R"('\'')" : std::string(1, c);
        }
        shown.push_back(is_plain ? argument : concat({"'", escaped, "'"}));
    }
    return join(shown, " ");
}

}  // namespace ddl::state
