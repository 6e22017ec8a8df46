#include "wire/mpi_record.hpp"

#include <array>
#include <bit>
#include <cstring>
#include <utility>

namespace ddl::wire {
namespace {

using RecordNumbers = std::array<std::int32_t, 3>;
constexpr std::size_t kRecordHeader = 1 + sizeof(RecordNumbers);
static_assert(std::endian::native == std::endian::little);

}  // namespace

std::string encode_record(const MpiRecord& record) {
    const RecordNumbers numbers = {record.rank, record.number, static_cast<std::int32_t>(record.text.size())};
    std::string bytes(kRecordHeader, static_cast<char>(record.kind));
    std::memcpy(&bytes[1], numbers.data(), sizeof numbers);
    return bytes + record.text;
}

void MpiRecordParser::feed(std::string_view bytes) {
    input_.erase(0, std::exchange(begin_, 0));
    input_ += bytes;
}

Result<std::optional<MpiRecord>> MpiRecordParser::next() {
    if (unread() < kRecordHeader) {
        return std::optional<MpiRecord>();
    }
    RecordNumbers numbers{};
    std::memcpy(numbers.data(), &input_[begin_ + 1], sizeof numbers);
    const std::size_t size = static_cast<std::uint32_t>(numbers[2]);
    if (size > kMaxMpiRecordBytes) {
        return fail("a record is longer than " + std::to_string(kMaxMpiRecordBytes) + " bytes");
    }
    if (unread() < kRecordHeader + size) {
        return std::optional<MpiRecord>();
    }
    MpiRecord record{static_cast<MpiRecord::Kind>(input_[begin_]), numbers[0], numbers[1],
                     input_.substr(begin_ + kRecordHeader, size)};
    begin_ += kRecordHeader + size;
    return std::optional(std::move(record));
}

Result<std::vector<MpiRecord>> decode_records(std::string_view bytes) {
    MpiRecordParser parser;
    parser.feed(bytes);
    std::vector<MpiRecord> records;
    while (parser.unread() > 0) {
        Result<std::optional<MpiRecord>> record = parser.next();
        if (!record || !*record) {
            return fail(record ? "a record is truncated" : record.error().message);
        }
        records.push_back(std::move(**record));
    }
    return records;
}

}  // namespace ddl::wire
