#include "wire/agent_message.hpp"

#include <algorithm>
#include <utility>

#include <nlohmann/json.hpp>

#include "wire/agent_message_fields.hpp"
#include "wire/json_reader.hpp"
#include "wire/json_text.hpp"
#include "wire/json_writer.hpp"

namespace ddl::wire {

Message::Message(const Message&) = default;
Message::Message(Message&&) noexcept = default;
Message& Message::operator=(const Message&) = default;
Message& Message::operator=(Message&&) noexcept = default;
Message::~Message() = default;
namespace {

using nlohmann::json;

// ---- names on the wire ------------------------------------------------------------------------------------------

constexpr std::array<const char*, std::variant_size_v<Message::Variant>> kTypeNames = {
    "hello",          "ready",      "failed",          "first_exit",      "finished",      "leaving",
    "beat",           "accepted",   "checkpoint_done", "checkpoint_wish", "step_report",   "in_vain",
    "welcome",        "refused",    "notice",          "assignment",      "stop",          "job_over",
    "lease",          "propose",    "step_order",      "retire",          "seek",          "vote_request",
    "vote",           "redirect",   "silent",          "unable",          "still_running", "store_clients",
    "who_runs",       "aside",      "resume",          "round_progress",  "job_key",       "key_refused",
    "advance_signal", "job_stopped"};

// ---- messages ---------------------------------------------------------------------------------------------------

std::string to_text(Message& message) {
    std::string text = R"({"type":")" + std::string(kTypeNames[message.index()]) + '"';
    JsonWriter writer(text, JsonMode::kStrict);
    std::visit([&](auto& value) { fields(writer, value); }, message);
    return std::move(text) + '}';
}

// How much of the texts that workers wrote goes into a message; each step is tried until the message fits.
struct Cut {
    std::size_t deaths;
    std::size_t lines;
    std::size_t bytes;
};
constexpr std::array<Cut, 4> kCuts = {
    {{32, kMaxStderrTailLines, kMaxLineBytes}, {16, kMaxStderrTailLines, 512}, {8, 10, 128}, {1, 5, 64}}};

void shorten(std::string& text, std::size_t limit) {
    if (text.size() > limit) {
        constexpr std::string_view kMark = "...";
        text.resize(limit - kMark.size());
        text += kMark;
    }
}

void shorten(Death& death, const Cut& cut) {
    shorten(death.message, 4 * cut.bytes);
    shorten(death.node, cut.bytes);
    shorten(death.hardware, cut.bytes);
    shorten(death.error_file, 2 * cut.bytes);
    shorten(death.log_file, 2 * cut.bytes);
    shorten(death.core_dump, 2 * cut.bytes);
    drop_outer_frames(death.stack.frames, 4 * cut.bytes);
    for (std::vector<std::string>* const tail : {&death.stderr_tail, &death.stdout_tail}) {
        tail->erase(tail->begin(), tail->end() - static_cast<std::ptrdiff_t>(std::min(tail->size(), cut.lines)));
        for (std::string& line : *tail) {
            shorten(line, cut.bytes);
        }
    }
}

void shorten(std::vector<Death>& deaths, const Cut& cut) {
    deaths.resize(std::min(deaths.size(), cut.deaths));
    for (Death& death : deaths) {
        shorten(death, cut);
    }
}

void shorten(std::vector<Trace>& traces, const Cut& cut) {
    std::size_t ranks = 1024 * cut.deaths;  // of all together
    traces.resize(std::min(traces.size(), cut.deaths));
    for (Trace& trace : traces) {
        trace.ranks.resize(std::min(trace.ranks.size(), ranks));
        ranks -= trace.ranks.size();
        drop_outer_frames(trace.stack.frames, 2 * cut.bytes);
        shorten(trace.text, 4 * cut.bytes);
    }
}

void shorten(Message& message, const Cut& cut) {
    if (auto* failed = std::get_if<Failed>(&message)) {
        shorten(failed->death, cut);
    } else if (auto* ready = std::get_if<Ready>(&message)) {
        shorten(ready->deaths, cut);
        shorten(ready->traces, cut);
        shorten(ready->hardware.text, cut.bytes);
    } else if (auto* over = std::get_if<JobOver>(&message)) {
        shorten(over->deaths, cut);
        shorten(over->traces, cut);
        shorten(over->why, 4 * cut.bytes);
    } else if (auto* hello = std::get_if<Hello>(&message)) {
        hello->node.addresses.resize(std::min(hello->node.addresses.size(), kMaxAddresses));
        hello->restart_ages.resize(std::min(hello->restart_ages.size(), kMaxRestartAges));
        hello->node.program.words.resize(std::min(hello->node.program.words.size(), kMaxComparedWords));
        shorten(hello->node.program.name, cut.bytes);
    } else if (auto* unable = std::get_if<Unable>(&message)) {
        shorten(unable->why, cut.bytes);
    } else if (auto* notice = std::get_if<Notice>(&message)) {
        auto& [what, why, outcome, remedy] = notice->message;
        for (std::string* const part : {&what, &why, &outcome, &remedy}) {
            shorten(*part, 4 * cut.bytes);
        }
    } else if (auto* refused = std::get_if<Refused>(&message)) {
        shorten(refused->reason, 4 * cut.bytes);
    } else if (auto* stop = std::get_if<Stop>(&message)) {
        shorten(stop->why, 4 * cut.bytes);
    } else if (auto* leaving = std::get_if<Leaving>(&message)) {
        shorten(leaving->unfit, 4 * cut.bytes);
    } else if (auto* in_vain = std::get_if<DoNotRetry>(&message)) {
        shorten(in_vain->why, 4 * cut.bytes);
    } else if (auto* retire = std::get_if<Retire>(&message)) {
        shorten(retire->why, 4 * cut.bytes);
    }
}

template <std::size_t... I>
Message message_of_type(std::size_t index, std::index_sequence<I...> /*all*/) {
    Message message;
    ((I == index ? static_cast<void>(message.emplace<I>()) : static_cast<void>(0)), ...);
    return message;
}

// Reads the fields of one kind of message from `object`. Returns what is wrong with them, or an empty string.
template <class Kind>
std::string read_fields(const json& object, Kind& message) {
    bool is_of_other_release = false;
    if constexpr (requires { message.release; }) {
        message.release.clear();
        JsonReader(object, JsonMode::kLenient)("release", message.release);
        is_of_other_release = message.release != own_release();
    }
    JsonReader reader(object, is_of_other_release ? JsonMode::kLenient : JsonMode::kStrict);
    fields(reader, message);
    return reader.error();
}

Result<Message> parse(std::string_view text) {
    const Result<json> parsed = parse_json_object(text, "agent message");
    if (!parsed) {
        return unexpected(parsed.error());
    }
    const json& object = *parsed;
    const auto type = object.find("type");
    const auto* name = type == object.end() ? nullptr : type->get_ptr<const std::string*>();
    const auto known = std::find_if(kTypeNames.begin(), kTypeNames.end(),
                                    [&](const char* candidate) { return name != nullptr && *name == candidate; });
    if (known == kTypeNames.end()) {
        return fail("agent message of unknown type " + (name == nullptr ? "(none)" : name->substr(0, 40)));
    }
    Message message = message_of_type(static_cast<std::size_t>(known - kTypeNames.begin()),
                                      std::make_index_sequence<std::variant_size_v<Message::Variant>>{});
    const std::string error = std::visit([&](auto& value) { return read_fields(object, value); }, message);
    if (!error.empty()) {
        return fail("agent message " + *name + ": " + error);
    }
    return message;
}

constexpr std::size_t kLengthBytes = 4;

std::string frame(const std::string& text) {
    std::string framed;
    framed.reserve(kLengthBytes + text.size());
    for (std::size_t shift = 0; shift < 8 * kLengthBytes; shift += 8) {
        framed.push_back(static_cast<char>((text.size() >> shift) & 0xFFU));
    }
    return framed + text;
}

}  // namespace

std::string encode(const Message& message) {
    Message copy = message;
    std::string text;
    for (const Cut& cut : kCuts) {
        shorten(copy, cut);
        text = to_text(copy);
        if (text.size() <= kMaxMessageBytes) {
            break;
        }
    }
    return frame(text);
}

void MessageReader::feed(std::string_view bytes) {
    if (2 * consumed_ >= buffer_.size()) {  // moves each byte once at most; what was read doesn't pile up
        buffer_.erase(0, consumed_);
        consumed_ = 0;
    }
    buffer_ += bytes;
}

Result<std::optional<Message>> MessageReader::next() {
    const std::string_view rest = std::string_view(buffer_).substr(consumed_);
    if (rest.size() < kLengthBytes) {
        return std::nullopt;
    }
    std::size_t length = 0;
    for (std::size_t i = 0; i < kLengthBytes; ++i) {
        length |= std::size_t{static_cast<unsigned char>(rest[i])} << (8 * i);
    }
    if (length > kMaxMessageBytes) {
        return fail("agent message of " + std::to_string(length) + " bytes; the limit is " +
                    std::to_string(kMaxMessageBytes));
    }
    if (rest.size() < kLengthBytes + length) {
        return std::nullopt;
    }
    Result<Message> message = parse(rest.substr(kLengthBytes, length));
    consumed_ += kLengthBytes + length;
    if (!message) {
        return unexpected<Error>(message.error());
    }
    return std::optional<Message>(std::move(*message));
}

}  // namespace ddl::wire
