#include "run/output/file_message.hpp"

#include <cstring>

namespace ddl::run {
namespace {

void put_number(std::string& bytes, std::uint32_t number) {
    bytes.append(reinterpret_cast<const char*>(&number), sizeof number);
}

std::optional<std::uint32_t> take_number(std::string_view& bytes) {
    std::uint32_t number = 0;
    if (bytes.size() < sizeof number) {
        return std::nullopt;
    }
    std::memcpy(&number, bytes.data(), sizeof number);
    bytes.remove_prefix(sizeof number);
    return number;
}

}  // namespace

std::string encode(const FileMessage& message) {
    std::string bytes(1, static_cast<char>(message.kind));
    put_number(bytes, message.number);
    for (const std::string& word : message.words) {
        put_number(bytes, static_cast<std::uint32_t>(word.size()));
        bytes += word;
    }
    return bytes;
}

std::optional<FileMessage> decode_file_message(std::string_view bytes) {
    FileMessage message;
    if (bytes.empty() || bytes[0] > static_cast<char>(FileMessage::Kind::kDone)) {
        return std::nullopt;
    }
    message.kind = static_cast<FileMessage::Kind>(bytes[0]);
    bytes.remove_prefix(1);
    const std::optional<std::uint32_t> number = take_number(bytes);
    if (!number) {
        return std::nullopt;
    }
    message.number = *number;
    while (!bytes.empty()) {
        const std::optional<std::uint32_t> size = take_number(bytes);
        if (!size || *size > bytes.size()) {
            return std::nullopt;
        }
        message.words.emplace_back(bytes.substr(0, *size));
        bytes.remove_prefix(*size);
    }
    return message;
}

}  // namespace ddl::run
