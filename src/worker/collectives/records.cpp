#include "worker/collectives/records.hpp"

#include <algorithm>
#include <array>
#include <cstring>

#include "base/concat.hpp"
#include "base/special_floats.hpp"
#include "base/text.hpp"
#include "wire/tcpstore.hpp"
#include "wire/words.hpp"
#include "worker/host_memory.hpp"

namespace ddl::worker {
namespace {

constexpr std::size_t kCallBytes = 5 * wire::kWordBytes;
constexpr char kValuesTag = 'v';
constexpr char kPackedTag = 'p';
constexpr char kErrorTag = 'e';

// Reduces two numbers. Integers are added and multiplied as unsigned, so that an overflow wraps around.
template <class Number>
Number reduce_pair(Number a, Number b, std::int64_t reduction) {
    using Wide = std::conditional_t<std::is_integral_v<Number>, std::uint64_t, Number>;
    if (reduction == DDL_SUM) {
        return static_cast<Number>(static_cast<Wide>(a) + static_cast<Wide>(b));
    }
    if (reduction == DDL_PRODUCT) {
        return static_cast<Number>(static_cast<Wide>(a) * static_cast<Wide>(b));
    }
    return is_nan(static_cast<double>(b)) || (reduction == DDL_MIN ? b < a : b > a) ? b : a;
}

template <class Number>
void reduce_into(std::string& total, std::string_view next, std::int64_t reduction) {
    for (std::size_t at = 0; at < total.size(); at += sizeof(Number)) {
        Number a{};
        Number b{};
        std::memcpy(&a, &total[at], sizeof a);
        std::memcpy(&b, &next[at], sizeof b);
        a = reduce_pair(a, b, reduction);
        std::memcpy(&total[at], &a, sizeof a);
    }
}

struct NumberType {
    const char* name;
    std::size_t size;
    void (*reduce)(std::string& total, std::string_view next, std::int64_t reduction);
};

template <class Number>
constexpr NumberType number_type(const char* name) {
    return {name, sizeof(Number), reduce_into<Number>};
}

const NumberType* find_type(std::int64_t type) {
    static constexpr std::array kTypes = {number_type<std::int8_t>("int8"),     number_type<std::int16_t>("int16"),
                                          number_type<std::int32_t>("int32"),   number_type<std::int64_t>("int64"),
                                          number_type<std::uint8_t>("uint8"),   number_type<std::uint16_t>("uint16"),
                                          number_type<std::uint32_t>("uint32"), number_type<std::uint64_t>("uint64"),
                                          number_type<float>("float"),          number_type<double>("double")};
    return type >= DDL_INT8 && type <= DDL_DOUBLE ? &kTypes[static_cast<std::size_t>(type - DDL_INT8)] : nullptr;
}

const char* find_reduction(std::int64_t reduction) {
    static constexpr std::array kNames = {"sum", "product", "min", "max"};
    return reduction >= DDL_SUM && reduction <= DDL_MAX ? kNames[static_cast<std::size_t>(reduction - DDL_SUM)]
                                                        : nullptr;
}

bool is_broadcast(const CollectiveCall& call) {
    return call.kind == CollectiveKind::kBroadcast || call.kind == CollectiveKind::kBroadcastAnySize;
}

bool is_gather(const CollectiveCall& call) {
    return call.kind == CollectiveKind::kAllGather || call.kind == CollectiveKind::kAllGatherAnySize;
}

bool has_any_size(const CollectiveCall& call) {
    return call.kind == CollectiveKind::kBroadcastAnySize || call.kind == CollectiveKind::kAllGatherAnySize;
}

bool fits_call(const CollectiveCall& call, std::size_t size) {
    return has_any_size(call) ? call.size > 0 && size % call.size == 0 : size == call.size;
}

bool sends_data(const CollectiveCall& call, std::int64_t rank) {
    return is_broadcast(call) ? rank == call.root : call.kind != CollectiveKind::kBarrier;
}

// Returns what is wrong with a call in which this rank passes `size` bytes, or an empty string if the call is valid.
std::string mistake_in(const CollectiveCall& call, std::size_t size, std::int64_t world_size) {
    const std::size_t element = size_of_type(call.type);
    if (call.kind == CollectiveKind::kAllReduce &&
        (element == 0 || find_reduction(call.reduction) == nullptr || call.size % element != 0)) {
        return "the type must be a ddl_type, and the reduction a ddl_reduction";
    }
    if (call.root < 0 || call.root >= world_size) {
        return concat({"the root must be a rank from 0 to ", std::to_string(world_size - 1)});
    }
    if (world_size > static_cast<std::int64_t>(wire::kMaxKeysPerRequest)) {
        return concat({"at most ", std::to_string(wire::kMaxKeysPerRequest), " ranks are possible"});
    }
    const auto limit = static_cast<std::size_t>(DDL_MAX_COLLECTIVE_BYTES / (is_broadcast(call) ? 1 : world_size));
    if (size > limit) {
        return concat({std::to_string(size), " bytes are over the limit of ", std::to_string(limit),
                       is_broadcast(call) ? "" : " for each rank", "; send large data with NCCL or Gloo"});
    }
    return {};
}

std::optional<CollectiveCall> call_in(std::string_view request) {
    if (request.size() < kCallBytes ||
        wire::word_at(request, 0) > static_cast<std::uint64_t>(CollectiveKind::kAllGatherAnySize)) {
        return std::nullopt;
    }
    const auto number = [request](std::size_t index) {
        return static_cast<std::int64_t>(wire::word_at(request, index));
    };
    return CollectiveCall{static_cast<CollectiveKind>(number(0)), wire::word_at(request, 1), number(2), number(3),
                          number(4)};
}

// Returns an error message if a request is damaged or the ranks make different calls, and otherwise an empty string.
std::string disagreement_in(const std::vector<std::string>& requests) {
    for (std::int64_t rank = 0; rank < std::ssize(requests); ++rank) {
        const std::string& request = requests[static_cast<std::size_t>(rank)];
        const auto call = call_in(request);
        const std::size_t size = call ? request.size() - kCallBytes : 0;
        if (!call || !mistake_in(*call, size, std::ssize(requests)).empty() ||
            (sends_data(*call, rank) && !fits_call(*call, size))) {
            return concat({"the request of rank ", std::to_string(rank), " in the store is damaged"});
        }
        if (request.compare(0, kCallBytes, requests.front(), 0, kCallBytes) != 0) {
            return concat({"the ranks disagree: rank 0 calls ", describe(*call_in(requests.front())), ", but rank ",
                           std::to_string(rank), " calls ", describe(*call)});
        }
    }
    return {};
}

// Decodes `count` values from `bytes`, whose first byte is the record's tag. Returns nullopt if `bytes` is too short.
std::optional<std::vector<std::string>> decode_values(std::string_view bytes, std::size_t count) {
    const bool is_packed = bytes.starts_with(kPackedTag);
    bytes.remove_prefix(1);
    std::vector<std::string> values;
    for (std::size_t size = 0; values.size() < count; bytes.remove_prefix(size)) {
        if (!is_packed || values.empty()) {
            if (bytes.size() < wire::kWordBytes) {
                return std::nullopt;
            }
            size = wire::word_at(bytes, 0);
            bytes.remove_prefix(wire::kWordBytes);
        }
        if (bytes.size() < size) {
            return std::nullopt;
        }
        values.emplace_back(bytes.substr(0, size));
    }
    return values;
}

}  // namespace

std::size_t size_of_type(std::int64_t type) {
    return find_type(type) == nullptr ? 0 : find_type(type)->size;
}

std::string describe(const CollectiveCall& call) {
    const std::string size = std::to_string(call.size);
    const std::string data = has_any_size(call) ? concat({"any number of ", size, "-byte elements"}) : size + " bytes";
    if (is_broadcast(call)) {
        return concat({"broadcast(", data, " from rank ", std::to_string(call.root), ")"});
    }
    if (is_gather(call)) {
        return concat({"all_gather(", data, ")"});
    }
    if (call.kind == CollectiveKind::kBarrier) {
        return "barrier()";
    }
    const NumberType* const type = find_type(call.type);
    const char* const reduction = find_reduction(call.reduction);
    return type == nullptr || reduction == nullptr
               ? "all_reduce"
               : concat(
                     {"all_reduce(", reduction, " of ", std::to_string(call.size / type->size), " ", type->name, ")"});
}

Result<std::string> encode_request(const CollectiveCall& call, std::string_view data, int rank, int world_size) {
    const std::string_view sent = sends_data(call, rank) ? data : std::string_view();
    const std::string mistake = mistake_in(call, has_any_size(call) ? sent.size() : call.size, world_size);
    if (!mistake.empty()) {
        return fail(concat({describe(call), ": ", mistake}));
    }
    if (!sent.empty() && !is_host_memory(sent.data())) {
        return fail(describe(call) + ": the input is not host memory; send a GPU's data with NCCL");
    }
    return wire::encode_words({static_cast<std::uint64_t>(call.kind), call.size, static_cast<std::uint64_t>(call.root),
                               static_cast<std::uint64_t>(call.type), static_cast<std::uint64_t>(call.reduction)})
        .append(sent);
}

CollectiveResult combine_requests(const std::vector<std::string>& requests) {
    if (const std::string disagreement = disagreement_in(requests); !disagreement.empty()) {
        return fail(disagreement);
    }
    const CollectiveCall call = *call_in(requests.front());
    std::vector<std::string> values;
    for (std::int64_t rank = 0; rank < std::ssize(requests); ++rank) {
        const auto data = std::string_view(requests[static_cast<std::size_t>(rank)]).substr(kCallBytes);
        if (call.kind == CollectiveKind::kAllReduce && rank > 0) {
            find_type(call.type)->reduce(values.front(), data, call.reduction);
        } else if (sends_data(call, rank)) {
            values.emplace_back(data);
        }
    }
    return values;
}

std::string encode_result(const CollectiveResult& result) {
    if (!result) {
        return kErrorTag + wire::encode_words({result.error().message.size()}) + result.error().message;
    }
    const bool is_packed = std::ranges::all_of(
        *result, [&result](const std::string& value) { return value.size() == result->front().size(); });
    std::string bytes(1, is_packed ? kPackedTag : kValuesTag);
    for (const std::string& value : *result) {
        if (!is_packed || bytes.size() == 1) {
            bytes += wire::encode_words({value.size()});
        }
        bytes += value;
    }
    return bytes;
}

CollectiveResult decode_result(std::string_view bytes, const CollectiveCall& call, int world_size) {
    if (bytes.starts_with(kErrorTag)) {
        if (const auto message = decode_values(bytes, 1)) {
            return fail(printable(message->front()));
        }
    }
    const int count = is_gather(call) ? world_size : call.kind == CollectiveKind::kBarrier ? 0 : 1;
    const bool has_values = bytes.starts_with(kValuesTag) || bytes.starts_with(kPackedTag);
    auto values = has_values ? decode_values(bytes, static_cast<std::size_t>(count)) : std::nullopt;
    const auto fits = [&call](const std::string& value) {
        return fits_call(call, value.size());
    };
    if (!values || !std::all_of(values->begin(), values->end(), fits)) {
        return fail(describe(call) + ": the result in the store is damaged");
    }
    return *std::move(values);
}

}  // namespace ddl::worker
