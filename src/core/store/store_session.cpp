#include "core/store/store_session.hpp"

#include <utility>

#include "base/prefetch.hpp"

namespace ddl::core {
namespace {

constexpr std::uint8_t kFirstAmbiguousOpcode = 7;  // DELETE_KEY in 2.1, WATCH_KEY before

using Method = wire::HttpStoreRequest::Method;

std::string http_get(KvTable& table, ConnectionId connection, std::string key) {
    const KvResult there = table.apply(connection, wire::op::Check{{key}});
    if (there.replies.front().reply != wire::Reply(wire::reply::Byte{wire::reply::kReady})) {
        return wire::http_reply(404);
    }
    const KvResult got = table.apply(connection, wire::op::Get{std::move(key)});
    return wire::http_reply(200, std::get<wire::reply::Blob>(got.replies.front().reply).value.copy());
}

// A request of Horovod's rendezvous; keys of TCPStore's clients cannot begin as these do. Each rank deletes its own key
// of a scope once it is connected to all others, so a scope is empty again when a program begins anew in it.
std::string answer_http_store(KvTable& table, ConnectionId connection, wire::HttpStoreRequest request) {
    std::string key = "http:" + request.path;
    switch (request.method) {
        case Method::kGet:
            return http_get(table, connection, std::move(key));
        case Method::kPut: {
            const KvResult put = table.apply(connection, wire::op::Set{std::move(key), std::move(request.body)});
            return wire::http_reply(put.close ? 507 : 200);
        }
        case Method::kDelete:
            static_cast<void>(table.apply(connection, wire::op::DeleteKey{std::move(key)}));
            break;
    }
    return wire::http_reply(200);
}

}  // namespace

StoreSessions::StoreSessions(OldRelease compat, KvLimits limits, std::function<bool()> is_out_of_time)
    : compat_(compat), table_(std::move(limits)), is_out_of_time_(std::move(is_out_of_time)) {
}

void StoreSessions::opened(ConnectionId connection, std::string_view address, Instant now) {
    sessions_.try_emplace(connection);
    detector_.opened(connection, address, now);
}

void StoreSessions::expect(ConnectionId connection) const {
    prefetch(sessions_, connection);
}

StoreReaction StoreSessions::received(ConnectionId connection, std::string_view bytes) {
    StoreReaction reaction;
    const auto it = sessions_.find(connection);
    if (it == sessions_.end() || bytes.empty()) {
        return reaction;
    }
    Session& session = it->second;
    if (session.phase == Phase::kRequests) {
        session.parser.feed(bytes);
    } else if (session.phase == Phase::kHttp) {
        session.http.feed(bytes);
    } else {
        detector_.spoke(connection, static_cast<std::uint8_t>(bytes.front()));
        session.first_bytes.append(bytes);
        if (!start(connection, session, reaction)) {
            return reaction;
        }
    }
    if (!session.stalled) {
        run(connection, reaction);
    }
    return reaction;
}

bool StoreSessions::in_handshake(ConnectionId connection) const {
    const auto it = sessions_.find(connection);
    return it != sessions_.end() && it->second.phase == Phase::kFirstBytes;
}

bool StoreSessions::stalled(ConnectionId connection) const {
    const auto it = sessions_.find(connection);
    return it != sessions_.end() && it->second.stalled;
}

StoreReaction StoreSessions::drained(ConnectionId connection) {
    const auto it = sessions_.find(connection);
    return it != sessions_.end() && std::exchange(it->second.stalled, false) ? resume(connection) : StoreReaction();
}

StoreReaction StoreSessions::resume(ConnectionId connection) {
    StoreReaction reaction;
    const auto it = sessions_.find(connection);
    std::size_t own_output = 0;
    if (finish_request(connection, it == sessions_.end() ? own_output : it->second.own_output, reaction) &&
        it != sessions_.end()) {
        run(connection, reaction);
    }
    return reaction;
}

// False: time has run out first.
bool StoreSessions::finish_request(ConnectionId connection, std::size_t& own_output, StoreReaction& reaction) {
    while (table_.is_unfinished() && !reaction.is_unfinished) {
        own_output += append_replies(connection, table_.go_on(), reaction);
        reaction.is_unfinished = is_out_of_time_ && is_out_of_time_();
    }
    return !reaction.is_unfinished;
}

void StoreSessions::closed(ConnectionId connection) {
    table_.connection_closed(connection);
    detector_.closed(connection);
    const auto ended = sessions_.extract(connection);
    *table_.meter() -= ended.empty() ? 0 : ended.mapped().metered;
}

// Decides the dialect from the first bytes; false while they don't suffice or after closing.
bool StoreSessions::start(ConnectionId connection, Session& session, StoreReaction& reaction) {
    std::string bytes = std::exchange(session.first_bytes, std::string());
    switch (wire::classify_first_bytes(bytes)) {
        case wire::FirstBytes::kNeedMore:
            session.first_bytes = std::move(bytes);
            return false;
        case wire::FirstBytes::kStore:
            session.parser.change_dialect(wire::Dialect::kModern);
            bytes.erase(0, wire::kFirstBytesMax);
            break;
        case wire::FirstBytes::kOldStore:
            // Up to the first ambiguous opcode the two tables are the same.
            session.parser.change_dialect(compat_ == OldRelease::k2_1 ? wire::Dialect::k2_1 : wire::Dialect::k1_13);
            session.undecided = compat_ == OldRelease::kAuto;
            break;
        case wire::FirstBytes::kHttpStore:
            session.phase = Phase::kHttp;
            session.http.feed(bytes);
            return true;
        case wire::FirstBytes::kTls:
            close(connection,
                  "the client uses TLS, but this store does not; check the client's TORCH_TCPSTORE_TLS_* variables",
                  reaction);
            reaction.outputs.back().bytes.tail() = wire::kNoTlsHere;
            reaction.outputs.back().worth_telling = true;
            return false;
        default:
            close(connection, "the first bytes are not those of a TCPStore client", reaction);
            return false;
    }
    session.phase = Phase::kRequests;
    session.parser.feed(bytes);
    return true;
}

void StoreSessions::run(ConnectionId connection, StoreReaction& reaction) {
    Session& session = sessions_.at(connection);
    if (session.phase == Phase::kHttp) {
        answer_http(connection, session, reaction);
        return;
    }
    while (session.own_output < kReplyBudgetBytes) {
        if (session.undecided && session.parser.peek_opcode().value_or(0) >= kFirstAmbiguousOpcode) {
            decide(connection, session, reaction);
        }
        auto request = session.parser.next();
        meter_input(session);
        if (!request) {
            close(connection, std::move(request.error().message), reaction);
            return;
        }
        if (!*request) {
            session.own_output = 0;
            if (session.metered > kReplyBudgetBytes && !table_.fits(0)) {
                close(connection, table_.full(), reaction);
            }
            return;
        }
        KvResult result = table_.apply(connection, std::move(**request));
        session.own_output += append_replies(connection, result, reaction);
        if (result.close) {
            close(connection, std::move(*result.close), reaction);
            return;
        }
        if (!finish_request(connection, session.own_output, reaction)) {
            return;
        }
        if (session.metered > 0 && is_out_of_time_ && is_out_of_time_()) {
            reaction.is_unfinished = true;
            return;
        }
    }
    session.own_output = 0;
    session.stalled = true;
}

// One request for each connection, as horovodrun has it.
void StoreSessions::answer_http(ConnectionId connection, Session& session, StoreReaction& reaction) {
    const Result<std::optional<wire::HttpStoreRequest>> request = session.http.next();
    if (request && !*request) {
        return;
    }
    if (request) {
        reaction.outputs.push_back({connection, wire::Pieces(table_.meter()), false, {}, false});
        reaction.outputs.back().bytes.append(answer_http_store(table_, connection, **request));
    }
    close(connection, request ? "" : request.error().message, reaction);
}

// What has arrived of requests that are not whole yet takes memory like what is stored.
void StoreSessions::meter_input(Session& session) {
    const std::size_t now = session.parser.buffered();
    *table_.meter() += now - session.metered;  // wraps to the right result where it is less
    session.metered = now;
}

// Returns the bytes that went to `asking`.
std::size_t StoreSessions::append_replies(ConnectionId asking, const KvResult& result, StoreReaction& reaction) {
    std::size_t own = 0;
    for (const KvReply& reply : result.replies) {
        if (reaction.outputs.empty() || reaction.outputs.back().connection != reply.connection) {
            reaction.outputs.push_back({reply.connection, wire::Pieces(table_.meter()), false, {}, false});
        }
        wire::Pieces& bytes = reaction.outputs.back().bytes;
        const std::size_t before = bytes.size();
        wire::append_reply(bytes, reply.reply);
        own += reply.connection == asking ? bytes.size() - before : 0;
    }
    return own;
}

void StoreSessions::decide(ConnectionId connection, Session& session, StoreReaction& reaction) {
    session.undecided = false;
    const wire::Dialect dialect = detector_.decide(connection);
    session.parser.change_dialect(dialect);
    reaction.notes.push_back(dialect == wire::Dialect::k1_13
                                 ? "a store client seems older than PyTorch 2.1 (it opened an idle second connection); "
                                   "if that is wrong, use --store-compat 2.1"
                                 : "a store client seems to be PyTorch 2.1 (it opened no idle second connection); if "
                                   "it is older, use --store-compat 1.13");
}

void StoreSessions::close(ConnectionId connection, std::string why, StoreReaction& reaction) {
    const bool client = sessions_.at(connection).phase == Phase::kRequests;
    closed(connection);
    reaction.outputs.push_back({connection, {}, true, std::move(why), client});
}

Result<OldRelease> parse_old_release(std::string_view text) {
    if (text == "auto") {
        return OldRelease::kAuto;
    }
    if (text == "1.13") {
        return OldRelease::k1_13;
    }
    if (text == "2.1") {
        return OldRelease::k2_1;
    }
    return fail("--store-compat: '" + std::string(text) + "' is not one of auto, 1.13, 2.1");
}

}  // namespace ddl::core
