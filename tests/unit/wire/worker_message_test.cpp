// The bytes between a worker and its agent: there and back, in pieces, damaged, and over every limit.
#include <gmock/gmock.h>

#include "wire/worker_message.hpp"

namespace ddl::wire {
namespace {

std::vector<WorkerMessage> samples() {
    return {WorkerHello{1, 3, 2'000'005, true},
            Released{7},
            CheckpointWritten{8},
            RoundBroken{9, "rank 3 died"},
            Place{10, {{"RANK", "1"}, {"MASTER_ADDR", "h0"}, {"EMPTY", ""}}},
            Verdict{VerdictKind::kDoNotRetry, "no data"},
            StepPassed{11},
            LimitsChanged{},
            StackTaken{411, {0x7fff12345678, 0x401000}},
            Raised{"cannot open shard-17", true},
            PassOn{},
            StateInDoubt{7, "call check()"}};
}

// All messages in these bytes, or the error's text.
std::string read(const std::string& bytes, std::vector<WorkerMessage>& into, std::size_t step) {
    WorkerMessageReader reader;
    for (std::size_t at = 0; at < bytes.size(); at += step) {
        reader.feed(std::string_view(bytes).substr(at, step));
        for (;;) {
            auto message = reader.next();
            if (!message) {
                return message.error().message;
            }
            if (!*message) {
                break;
            }
            into.push_back(std::move(**message));
        }
    }
    return "";
}

TEST(WorkerMessage, GoesThereAndBackInPiecesOfAnySize) {
    std::string bytes;
    for (const WorkerMessage& message : samples()) {
        bytes += encode(message);
    }
    for (std::size_t step = 1; step <= bytes.size(); ++step) {
        std::vector<WorkerMessage> got;
        EXPECT_EQ(read(bytes, got, step), "");
        EXPECT_EQ(got, samples());
    }
}

TEST(WorkerMessage, EveryKindIsSampled) {
    std::vector<std::size_t> kinds;
    for (const WorkerMessage& message : samples()) {
        kinds.push_back(message.index());
    }
    EXPECT_THAT(kinds, testing::ElementsAre(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11));
    EXPECT_EQ(std::variant_size_v<WorkerMessage>, 12U);
}

TEST(WorkerMessage, ASignalHandlerWritesTheSameBytes) {
    std::vector<const void*> frames(kMaxFrames + 5);
    StackTaken stack{-3, {}};
    for (std::size_t i = 0; i < frames.size(); ++i) {
        frames[i] = reinterpret_cast<const void*>(0x7f0012340000 + i);
    }
    for (const std::size_t count : {std::size_t{0}, std::size_t{3}, frames.size()}) {
        stack.frames.clear();
        for (std::size_t i = 0; i < std::min(count, kMaxFrames); ++i) {
            stack.frames.push_back(0x7f0012340000 + i);
        }
        std::array<char, kStackBytes> bytes{};
        const std::size_t size = encode_stack(-3, frames.data(), count, bytes.data());
        EXPECT_EQ(std::string(bytes.data(), size), encode(stack));
    }
}

TEST(WorkerMessage, IsLittleEndian) {
    EXPECT_EQ(encode(Released{0x0102}), std::string("\x09\0\0\0\x01\x02\x01\0\0\0\0\0\0", 13));
}

TEST(WorkerMessage, AnyDamageIsAnErrorOrAnotherMessage) {
    for (const WorkerMessage& message : samples()) {
        const std::string good = encode(message);
        for (std::size_t cut = 4; cut + 1 < good.size(); ++cut) {  // too short for its fields
            std::string bytes = good.substr(0, cut + 1);
            bytes[0] = static_cast<char>(cut - 3);
            bytes[1] = bytes[2] = bytes[3] = 0;
            std::vector<WorkerMessage> got;
            EXPECT_NE(read(bytes, got, bytes.size()), "") << message.index() << " cut at " << cut;
        }
        std::string longer = good + "x";
        ++longer[0];
        std::vector<WorkerMessage> got;
        EXPECT_NE(read(longer, got, longer.size()), "") << "something follows the last field";
    }
}

TEST(WorkerMessage, LimitsHold) {
    std::vector<WorkerMessage> got;
    EXPECT_EQ(read(std::string("\0\0\0\0", 4), got, 4), "a message has the invalid length of 0 bytes");
    EXPECT_EQ(read(std::string("\x01\0\x10\0", 4), got, 4), "a message has the invalid length of 1048577 bytes");
    EXPECT_EQ(read(std::string("\x01\0\0\0\x63", 5), got, 5), "a message of unknown type 99");
    read(encode(RoundBroken{1, std::string(10'000, 'x')}), got, 100'000);
    EXPECT_EQ(std::get<RoundBroken>(got.at(0)).why.size(), kMaxWorkerText);
    Place crowded;
    crowded.environment.assign(100, {"A", "B"});
    got.clear();
    read(encode(crowded), got, 100'000);
    EXPECT_EQ(std::get<Place>(got.at(0)).environment.size(), kMaxPlaceVariables);
    std::string odd = encode(WorkerHello{});
    odd.back() = 2;
    EXPECT_EQ(read(odd, got, odd.size()), "a message of type 0 is damaged") << "neither true nor false";
    std::string strange = encode(Verdict{VerdictKind::kExcludeNode, ""});
    strange[5] = 2;
    EXPECT_EQ(read(strange, got, strange.size()), "a message of type 5 is damaged") << "no such verdict";
}

}  // namespace
}  // namespace ddl::wire
