#include "wire/worker_message.hpp"

#include <algorithm>
#include <type_traits>

namespace ddl::wire {
namespace {

constexpr std::size_t kLengthBytes = 4;

// ---- fields, once for both directions ---------------------------------------------------------------------------

template <class Archive>
void fields(Archive& archive, WorkerHello& m) {
    archive(m.protocol);
    archive(m.rank);
    archive(m.generation);
    archive(m.stays);
}

template <class Archive>
void fields(Archive& archive, Released& m) {
    archive(m.generation);
}

template <class Archive>
void fields(Archive& archive, CheckpointWritten& m) {
    archive(m.generation);
}

template <class Archive>
void fields(Archive& archive, RoundBroken& m) {
    archive(m.generation);
    archive(m.why);
}

template <class Archive>
void fields(Archive& archive, Place& m) {
    archive(m.generation);
    archive(m.environment);
}

template <class Archive>
void fields(Archive& archive, Verdict& m) {
    archive(m.kind);
    archive(m.why);
}

template <class Archive>
void fields(Archive& archive, StepPassed& m) {
    archive(m.generation);
}

template <class Archive>
void fields(Archive& /*archive*/, LimitsChanged& /*m*/) {
}

template <class Archive>
void fields(Archive& archive, StackTaken& m) {
    archive(m.thread);
    archive(m.frames);
}

template <class Archive>
void fields(Archive& archive, Raised& m) {
    archive(m.error);
    archive(m.own);
}

template <class Archive>
void fields(Archive& /*archive*/, PassOn& /*m*/) {
}

template <class Archive>
void fields(Archive& archive, StateInDoubt& m) {
    archive(m.generation);
    archive(m.why);
}

class Writer {
public:
    template <class Integer>
    std::enable_if_t<std::is_integral_v<Integer>> operator()(Integer value) {
        auto bits = static_cast<std::uint64_t>(value);
        for (std::size_t i = 0; i < sizeof(Integer); ++i, bits >>= 8U) {
            bytes_.push_back(static_cast<char>(bits & 0xFFU));
        }
    }
    void operator()(VerdictKind kind) {
        (*this)(static_cast<std::uint8_t>(kind));
    }
    void operator()(const std::string& text) {
        const std::size_t size = std::min(text.size(), kMaxWorkerText);
        (*this)(static_cast<std::uint32_t>(size));
        bytes_.append(text, 0, size);
    }
    void operator()(const std::vector<std::pair<std::string, std::string>>& pairs) {
        const std::size_t count = std::min(pairs.size(), kMaxPlaceVariables);
        (*this)(static_cast<std::uint32_t>(count));
        for (std::size_t i = 0; i < count; ++i) {
            (*this)(pairs[i].first);
            (*this)(pairs[i].second);
        }
    }
    void operator()(const std::vector<std::uint64_t>& numbers) {
        const std::size_t count = std::min(numbers.size(), kMaxFrames);
        (*this)(static_cast<std::uint32_t>(count));
        for (std::size_t i = 0; i < count; ++i) {
            (*this)(numbers[i]);
        }
    }
    [[nodiscard]] std::string take() {
        return std::move(bytes_);
    }

private:
    std::string bytes_;
};

class Reader {
public:
    explicit Reader(std::string_view bytes) : bytes_(bytes) {
    }

    template <class Integer>
    std::enable_if_t<std::is_integral_v<Integer>> operator()(Integer& value) {
        std::uint64_t bits = 0;
        const std::string_view raw = take(sizeof(Integer));
        for (std::size_t i = raw.size(); i > 0; --i) {
            bits = (bits << 8U) | static_cast<std::uint8_t>(raw[i - 1]);
        }
        value = static_cast<Integer>(bits);
    }
    void operator()(bool& value) {
        std::uint8_t byte = 0;
        (*this)(byte);
        good_ = good_ && byte <= 1;
        value = byte == 1;
    }
    void operator()(VerdictKind& kind) {
        std::uint8_t byte = 0;
        (*this)(byte);
        good_ = good_ && byte <= static_cast<std::uint8_t>(VerdictKind::kDoNotRetry);
        kind = static_cast<VerdictKind>(good_ ? byte : 0);
    }
    void operator()(std::string& text) {
        std::uint32_t size = 0;
        (*this)(size);
        good_ = good_ && size <= kMaxWorkerText;
        text = good_ ? std::string(take(size)) : "";
    }
    void operator()(std::vector<std::pair<std::string, std::string>>& pairs) {
        std::uint32_t count = 0;
        (*this)(count);
        good_ = good_ && count <= kMaxPlaceVariables;
        for (std::uint32_t i = 0; good_ && i < count; ++i) {
            auto& [name, value] = pairs.emplace_back();
            (*this)(name);
            (*this)(value);
        }
    }
    void operator()(std::vector<std::uint64_t>& numbers) {
        std::uint32_t count = 0;
        (*this)(count);
        good_ = good_ && count <= kMaxFrames;
        for (std::uint32_t i = 0; good_ && i < count; ++i) {
            (*this)(numbers.emplace_back());
        }
    }
    [[nodiscard]] bool whole() const {
        return good_ && bytes_.empty();
    }

private:
    std::string_view take(std::size_t size) {
        good_ = good_ && size <= bytes_.size();
        const std::string_view taken = good_ ? bytes_.substr(0, size) : std::string_view();
        bytes_.remove_prefix(taken.size());
        return taken;
    }

    std::string_view bytes_;
    bool good_ = true;
};

template <std::size_t I = 0>
Result<std::optional<WorkerMessage>> decode(std::size_t type, std::string_view body) {
    if constexpr (I == std::variant_size_v<WorkerMessage>) {
        return fail("a message of unknown type " + std::to_string(type));
    } else {
        if (type != I) {
            return decode<I + 1>(type, body);
        }
        std::variant_alternative_t<I, WorkerMessage> message;
        Reader reader(body);
        fields(reader, message);
        if (!reader.whole()) {
            return fail("a message of type " + std::to_string(type) + " is damaged");
        }
        return WorkerMessage(std::move(message));
    }
}

template <class Message, std::size_t I = 0>
constexpr std::uint8_t type_of() {
    if constexpr (std::is_same_v<Message, std::variant_alternative_t<I, WorkerMessage>>) {
        return I;
    } else {
        return type_of<Message, I + 1>();
    }
}

std::uint32_t number_at(std::string_view bytes) {
    std::uint32_t number = 0;
    Reader(bytes.substr(0, sizeof number))(number);
    return number;
}

}  // namespace

std::string encode(const WorkerMessage& message) {
    Writer body;
    body(static_cast<std::uint8_t>(message.index()));
    std::visit([&body](auto copy) { fields(body, copy); }, message);
    const std::string bytes = body.take();
    Writer frame;
    frame(static_cast<std::uint32_t>(bytes.size()));
    return frame.take() + bytes;
}

std::size_t encode_stack(std::int32_t thread, const void* const* frames, std::size_t count, char* out) noexcept {
    count = std::min(count, kMaxFrames);
    std::size_t at = 0;
    const auto put = [&](std::uint64_t value, std::size_t size) {
        for (; size > 0; --size, value >>= 8U) {
            out[at++] = static_cast<char>(value & 0xFFU);
        }
    };
    put(9 + 8 * count, kLengthBytes);
    put(type_of<StackTaken>(), 1);
    put(static_cast<std::uint32_t>(thread), 4);
    put(count, 4);
    for (std::size_t i = 0; i < count; ++i) {
        put(reinterpret_cast<std::uintptr_t>(frames[i]), 8);
    }
    return at;
}

void WorkerMessageReader::feed(std::string_view bytes) {
    buffer_.erase(0, consumed_);
    consumed_ = 0;
    buffer_.append(bytes);
}

Result<std::optional<WorkerMessage>> WorkerMessageReader::next() {
    const std::string_view rest = std::string_view(buffer_).substr(consumed_);
    if (rest.size() < kLengthBytes) {
        return std::nullopt;
    }
    const std::uint32_t length = number_at(rest);
    if (length == 0 || length > kMaxWorkerMessageBytes) {
        return fail("a message has the invalid length of " + std::to_string(length) + " bytes");
    }
    if (rest.size() < kLengthBytes + length) {
        return std::nullopt;
    }
    consumed_ += kLengthBytes + length;
    const std::string_view body = rest.substr(kLengthBytes, length);
    const auto type = static_cast<std::uint8_t>(body.front());
    if (type == type_of<WorkerHello>() && body.size() > sizeof kWorkerProtocol) {
        if (const std::uint32_t protocol = number_at(body.substr(1)); protocol != kWorkerProtocol) {
            return WorkerMessage(WorkerHello{.protocol = protocol});
        }
    }
    return decode(type, body.substr(1));
}

}  // namespace ddl::wire
