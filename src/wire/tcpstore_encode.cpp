#include <algorithm>

#include "wire/tcpstore.hpp"

namespace ddl::wire {
namespace {

template <class... Ts>
struct Overloaded : Ts... {
    using Ts::operator()...;
};
template <class... Ts>
Overloaded(Ts...) -> Overloaded<Ts...>;

void append_keys(std::string& out, const std::vector<std::string>& keys, bool with_count = true, std::size_t more = 0) {
    if (with_count) {
        append_u64(out, keys.size() + more);
    }
    for (const std::string& key : keys) {
        append_blob(out, key);
    }
}

void append_fields(std::string& out, const Request& request) {
    std::visit(Overloaded{[&](const op::Set& r) {
                              append_blob(out, r.key);
                              append_blob(out, r.value);
                          },
                          [&](const op::CompareSet& r) {
                              append_blob(out, r.key);
                              append_blob(out, r.expected);
                              append_blob(out, r.desired);
                          },
                          [&](const op::Get& r) { append_blob(out, r.key); },
                          [&](const op::Add& r) {
                              append_blob(out, r.key);
                              append_i64(out, r.delta);
                          },
                          [&](const op::Check& r) { append_keys(out, r.keys); },
                          [&](const op::Wait& r) { append_keys(out, r.keys); },
                          [&](const op::WatchKey& r) { append_blob(out, r.key); },
                          [&](const op::DeleteKey& r) { append_blob(out, r.key); },
                          [&](const op::Append& r) {
                              append_blob(out, r.key);
                              append_blob(out, r.suffix);
                          },
                          [&](const op::MultiGet& r) { append_keys(out, r.keys); },
                          [&](const op::MultiSet& r) {
                              append_u64(out, r.pairs.size());
                              for (const auto& [key, value] : r.pairs) {
                                  append_blob(out, key);
                                  append_blob(out, value);
                              }
                          },
                          [&](const op::Ping& r) { append_u32(out, r.nonce); },
                          [&](const op::QueuePush& r) {
                              append_blob(out, r.key);
                              append_blob(out, r.item);
                          },
                          [&](const op::QueuePop& r) { append_blob(out, r.key); },
                          [&](const op::QueueLen& r) { append_blob(out, r.key); },
                          [&](const op::Barrier& r) {
                              append_blob(out, r.key);
                              append_i64(out, r.world_size);
                          },
                          [](const op::NumKeys&) {}, [](const op::CancelWait&) {},
                          [](const op::ListKeys&) {
                          }},
               request);
}

}  // namespace

void append_handshake(std::string& out) {
    out.push_back('\0');
    append_u32(out, kValidateMagic);
}

bool append_request(std::string& out, const Request& request, Dialect dialect) {
    const auto opcode = opcode_of(dialect, request);
    if (!opcode) {
        return false;
    }
    out.push_back(static_cast<char>(*opcode));
    append_fields(out, request);
    return true;
}

void append_reply(Pieces& out, const Reply& reply) {
    const auto shared = [&out](const SharedBytes& bytes) {
        append_u64(out.tail(), bytes.size());
        out.append(bytes);
    };
    std::visit(
        Overloaded{[&](const reply::Byte& r) { out.tail().push_back(static_cast<char>(r.value)); },
                   [&](const reply::Integer& r) { append_i64(out.tail(), r.value); },
                   [&](const reply::Nonce& r) { append_u32(out.tail(), r.value); },
                   [&](const reply::Blob& r) { shared(r.value); },
                   [&](const reply::Blobs& r) { std::for_each(r.values.begin(), r.values.end(), shared); },
                   [&](const reply::Popped& r) {
                       append_i64(out.tail(), r.before);
                       if (r.before > 0) {
                           shared(r.item);
                       }
                   },
                   [&](const reply::Keys& r) { append_keys(out.tail(), r.keys, !r.is_later_part, r.in_later_parts); },
                   [&](const reply::Change& r) {
                       out.tail().push_back(static_cast<char>(r.kind));
                       append_blob(out.tail(), r.key);
                       shared(r.before);
                       shared(r.after);
                   }},
        reply);
}

void append_reply(std::string& out, const Reply& reply) {
    Pieces pieces;
    append_reply(pieces, reply);
    out += pieces.text();
}

}  // namespace ddl::wire
