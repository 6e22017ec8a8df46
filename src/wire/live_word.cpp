#include "wire/live_word.hpp"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <string_view>
#include <type_traits>
#include <utility>

#include "base/text.hpp"
#include "wire/job_status_members.hpp"

namespace ddl::wire {
namespace {

constexpr int kLiveVersion = 1;
constexpr double kMillionths = 1e6;  // the unit of fractions
constexpr std::size_t kPieceBytes = kMaxMessageBytes / 2;
constexpr std::size_t kMostWordBytes = 16U << 20U;
// Members that 0.1.0 does not have follow this mark, behind all that it reads. No escaped text contains it.
constexpr std::string_view kNewerMembers = "%;";

template <class Archive>
void word_members(Archive& archive, LiveWord& v) {
    archive("id", v.id);
    archive("text", v.text);
    archive("number", v.number);
    archive("job_id", v.job_id);
    archive("by", v.by);
    archive("token", v.token);
    if (v.kind == LiveWord::Kind::kAnswer) {
        archive("status", v.status);
    }
}

// Behind all other members, where a reader of 0.1.0 does not look.
template <class Archive>
void user_members(Archive& archive, User& v) {
    archive("name", v.name);
    archive("uid", v.uid);
}

// 0.1.0 names the user only in `by`: "ann on login1", "ann@login1" or "user 1000 on login1".
User user_in(std::string_view by) {
    constexpr std::string_view kNameless = "user ";
    const std::string_view who = by.substr(0, by.find(by.find(" on ") == std::string_view::npos ? "@" : " on "));
    const auto uid = who.starts_with(kNameless) ? parse_integer(who.substr(kNameless.size())) : std::nullopt;
    return {uid ? "" : std::string(who), uid};
}

struct WordWriter {
    std::string out;
    std::string newer{};

    template <class T>
    void since(const char* name, T& value) {
        WordWriter writer;
        writer(name, value);
        newer += writer.out;
    }
    template <class T>
    void operator()(const char* /*name*/, T& value) {
        if constexpr (std::is_integral_v<T>) {
            number(static_cast<std::int64_t>(value));
        } else {
            members(*this, value);
        }
    }
    template <class T>
    void operator()(const char* name, std::optional<T>& value) {
        number(value ? 1 : 0);
        if (value) {
            (*this)(name, *value);
        }
    }
    template <class T>
    void operator()(const char* name, std::vector<T>& values) {
        number(std::ssize(values));
        for (T& value : values) {
            (*this)(name, value);
        }
    }
    void operator()(const char* /*name*/, Duration& value) {
        number(value.count());
    }
    void operator()(const char* /*name*/, double& value) {
        number(std::llround(value * kMillionths));
    }
    // Only what JSON takes as it is remains, so the text can be cut anywhere.
    void operator()(const char* /*name*/, std::string& value) {
        constexpr std::string_view kHex = "0123456789abcdef";
        for (const char c : value) {
            const auto byte = static_cast<unsigned char>(c);
            if (byte < ' ' || byte > '~' || c == ',' || c == '%' || c == '"' || c == '\\') {
                out.append({'%', kHex[byte / 16], kHex[byte % 16]});
            } else {
                out += c;
            }
        }
        out += ',';
    }
    void number(std::int64_t value) {
        out.append(std::to_string(value)).append(",");
    }
};

struct WordReader {
    std::string_view rest;
    std::optional<std::string_view> newer{};
    bool good = true;

    template <class T>
    void since(const char* name, T& value) {
        if (newer) {
            WordReader reader{*newer};
            reader(name, value);
            newer = reader.rest;
            good = good && reader.good;
        }
    }
    template <class T>
    void operator()(const char* /*name*/, T& value) {
        if constexpr (std::is_integral_v<T>) {
            const std::int64_t read = number(next());
            value = static_cast<T>(read);
            good = good && static_cast<std::int64_t>(value) == read;
        } else {
            members(*this, value);
        }
    }
    template <class T>
    void operator()(const char* name, std::optional<T>& value) {
        if (number(next()) != 0) {
            (*this)(name, value.emplace());
        }
    }
    template <class T>
    void operator()(const char* name, std::vector<T>& values) {
        for (std::int64_t left = number(next()); left > 0 && good; --left) {
            (*this)(name, values.emplace_back());
        }
    }
    void operator()(const char* /*name*/, Duration& value) {
        value = Duration(number(next()));
    }
    void operator()(const char* /*name*/, double& value) {
        constexpr std::int64_t kMaxExact = std::int64_t{1} << 50;
        value = static_cast<double>(std::clamp(number(next()), -kMaxExact, kMaxExact)) / kMillionths;
    }
    void operator()(const char* /*name*/, std::string& value) {
        const std::string_view text = next();
        value.clear();
        for (std::size_t i = 0; i < text.size(); i += text[i] == '%' ? 3U : 1U) {
            value += text[i] == '%' ? static_cast<char>(number(text.substr(i + 1, 2), 16)) : text[i];
        }
    }
    std::string_view next() {
        const std::size_t comma = rest.find(',');
        good = good && comma != std::string_view::npos;
        return good ? std::exchange(rest, rest.substr(comma + 1)).substr(0, comma) : "";
    }
    std::int64_t number(std::string_view text, int base = 10) {
        std::int64_t value = 0;
        const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, base);
        good = good && error == std::errc() && end == text.data() + text.size();
        return value;
    }
};

}  // namespace

std::optional<Duration> LiveWord::sampling_window() const {
    constexpr std::int64_t kMaxMilliseconds = 60'000;
    const std::optional<std::int64_t> asked = steers() ? std::nullopt : parse_integer(text);
    if (!asked) {
        return std::nullopt;
    }
    return std::chrono::milliseconds(std::clamp<std::int64_t>(*asked, 0, kMaxMilliseconds));
}

void LiveWord::set_sampling_window(Duration window) {
    text = std::to_string(window / std::chrono::milliseconds(1));
}

std::vector<Aside> pieces_of(LiveWord word) {
    WordWriter writer;
    writer.number(kLiveVersion);
    writer.number(static_cast<int>(word.kind));
    word_members(writer, word);
    if (word.is_request() && word.user.is_known()) {
        user_members(writer, word.user);
    }
    if (!writer.newer.empty()) {
        writer.out.append(kNewerMembers).append(writer.newer);
    }
    std::vector<Aside> pieces;
    for (std::size_t at = 0; at < writer.out.size(); at += kPieceBytes) {
        pieces.push_back({writer.out.substr(at, kPieceBytes), at + kPieceBytes < writer.out.size()});
    }
    return pieces;
}

Result<std::optional<LiveWord>> LiveReader::take(const Aside& aside) {
    text_ += aside.piece;
    if (aside.more && text_.size() <= kMostWordBytes) {
        return std::nullopt;
    }
    const std::string text = std::exchange(text_, {});
    const std::size_t mark = text.find(kNewerMembers);
    WordReader reader{std::string_view(text).substr(0, mark)};
    if (mark != std::string::npos) {
        reader.newer = std::string_view(text).substr(mark + kNewerMembers.size());
    }
    const std::int64_t version = reader.number(reader.next());
    const std::int64_t kind = reader.number(reader.next());
    if (!aside.more && version == kLiveVersion && kind >= 0 &&
        kind <= static_cast<int>(LiveWord::Kind::kClientChecked)) {
        LiveWord word{static_cast<LiveWord::Kind>(kind)};
        word_members(reader, word);
        if (word.is_request() && !reader.rest.empty()) {
            user_members(reader, word.user);
        }
        if (word.is_request() && !word.user.is_known()) {
            word.user = user_in(word.by);
        }
        if (reader.good) {
            return std::optional(std::move(word));
        }
    }
    return fail("the message is damaged, or comes from another version of ddlaunch");
}

}  // namespace ddl::wire
