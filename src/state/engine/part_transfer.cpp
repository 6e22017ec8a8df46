#include "state/engine/part_transfer.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <list>
#include <system_error>

#include "base/concat.hpp"
#include "state/engine/resume_codec.hpp"
#include "state/format/part_format.hpp"
#include "state/pieces/part_file.hpp"
#include "worker/planned_stop.hpp"
#include "worker/quiet_thread.hpp"
#include "worker/tls_keys.hpp"

namespace ddl::state {
namespace {

// The kinds of request. A request is one of these characters, usually followed by the part's name. A "counted" message
// is preceded by its size.
// - For a copy, the server may first answer kSendIt to ask for the bytes. Its final answer, which may interrupt the
//   bytes, is kHasIt, kIsLeaving, or the reason why it does not hold the part.
// - A request for ranges continues as byte_ranges.hpp describes.
// - kOffer is followed by a training's key, and the answer is a counted ResumeOffer. The client then sends the path of
//   its directory, and gets a second offer with the files there.
// - kRecords is followed by a counted request, and gets a counted answer.
enum class PartCall : char {
    kCopy = 'c',
    kSurplusCopy = 's',
    kFromMemory = 'm',
    kFromDisk = 'd',
    kRangesFromMemory = 'M',
    kRangesFromDisk = 'D',
    kOffer = 'o',
    kRecords = 'r'
};
constexpr std::size_t kPartTextBytes = 256;
constexpr std::uint64_t kMaxOfferBytes = 16U << 20U;
constexpr std::uint64_t kCallersAtOnce = 64;
constexpr std::string_view kHasIt = "=";
constexpr std::string_view kIsLeaving = "<";
constexpr std::string_view kSendIt = ">";
constexpr std::chrono::milliseconds kServerPause(10);
// The timeout for connecting to the receiver of a copy. It is short because the next snapshot has to wait for the copy.
// After a failure, the copier tries again later.
constexpr std::chrono::seconds kCopyDialTimeout(10);
constexpr int kFetchRetries = 3;
constexpr std::chrono::milliseconds kFetchPause(250);

void send_text(ByteStream& to, std::string text, const WaitLimit& limit) {
    text.resize(kPartTextBytes - 1);
    to.send(text + '\0', limit);
}

std::string receive_text(ByteStream& from, const WaitLimit& limit) {
    std::string text(kPartTextBytes, '\0');
    if (!from.fill(text, limit)) {
        throw_peer_lost("cannot receive from " + from.name());
    }
    return text.substr(0, text.find('\0'));
}

void send_counted(ByteStream& to, const std::string& bytes, const WaitLimit& limit) {
    to.send(wire::encode_words({bytes.size()}) + bytes, limit);
}

// Receives a message that is preceded by its size. Returns nullopt if the peer has closed the connection.
std::optional<std::string> receive_counted(ByteStream& from, const WaitLimit& limit) {
    std::string bytes(wire::kWordBytes, '\0');
    if (!from.fill(bytes, limit)) {
        return std::nullopt;
    }
    bytes.resize(std::min(wire::word_at(bytes, 0), kMaxOfferBytes));
    return from.fill(bytes, limit) ? std::optional(bytes) : std::nullopt;
}

// Connects to the rank or spare node that holds a part. A round with only one node has not read the TLS key in advance,
// because it needs the key only to reach a spare, so the key is read here in that case.
ByteStream call_holder(const ddlaunch::World& world, const std::string& tls_key, const Contact& contact,
                       std::uint64_t rank, const WaitLimit& limit, OnRefusal on_refusal) {
    const bool lacks_key = rank >= kFirstSpare && world.local_world_size == world.world_size;
    return call_rank(world, lacks_key ? worker::checkpoint_key() : tls_key, contact, rank, holder_name(rank), limit,
                     on_refusal);
}

// Connects to a part server and sends the request. A fetch from a rank keeps retrying if the connection is refused.
// That rank has died, so the round will end soon, and failing earlier would wrongly mark the part as unusable.
ByteStream call_server(const SnapshotSession& session, const Contact& contact, std::uint64_t rank, PartCall call,
                       const wire::PartName& name, const WaitLimit& limit) {
    const bool is_fetch = call == PartCall::kFromMemory || call == PartCall::kFromDisk;
    ByteStream server = call_holder(session.world, session.tls_key, contact, rank, limit,
                                    is_fetch && rank < kFirstSpare ? OnRefusal::kRetry : OnRefusal::kFail);
    send_text(server, static_cast<char>(call) + wire::to_text(name), limit);
    return server;
}

// Sends the whole file, but stops early if the receiver answers. Throws if the file cannot be read, or if it has been
// truncated to free memory.
void send_file(ByteStream& to, int file, const WaitLimit& limit, PacedCopy* pace = nullptr) {
    std::string piece(kChunkBytes, '\0');
    for (off_t offset = 0; !to.has_input();) {
        const ssize_t count = ::pread(file, piece.data(), piece.size(), offset);
        if (struct stat facts{}; count == 0 && ::fstat(file, &facts) == 0 && facts.st_size > 0) {
            return;
        }
        if (count <= 0) {
            throw_checkpoint_error("the part can no longer be read");
        }
        to.send({piece.data(), static_cast<std::size_t>(count)}, limit);
        offset += count;
        if (pace != nullptr) {
            pace->after_piece();
        }
    }
}

// Reads a request for byte ranges, and sends those ranges of `file`. After any failure it just returns, and the client
// notices that the connection ends early.
void serve_ranges(ByteStream& caller, int file, const WaitLimit& limit) {
    std::string count(wire::kWordBytes, '\0');
    if (!caller.fill(count, limit)) {
        return;
    }
    std::string rest(range_request_bytes(count).value_or(0), '\0');
    if (const auto ranges = caller.fill(rest, limit) ? decode_range_request(count + rest) : std::nullopt) {
        static_cast<void>(read_file_ranges(file, *ranges, [&caller, &limit](std::string_view bytes) {
            caller.send(bytes, limit);
            return Result<void>();
        }));
    }
}

// Serves a request to read a whole part or ranges of it. Returns false, and does nothing, for any other request.
bool serve_read(ByteStream& caller, PartCall call, const wire::PartName& name, const OpenPart& open,
                const WaitLimit& limit) {
    if (call == PartCall::kFromMemory || call == PartCall::kFromDisk) {
        send_file(caller, open(name, call == PartCall::kFromDisk).get(), limit);
        return true;
    }
    if (call == PartCall::kRangesFromMemory || call == PartCall::kRangesFromDisk) {
        serve_ranges(caller, open(name, call == PartCall::kRangesFromDisk).get(), limit);
        return true;
    }
    return false;
}

// Serves one connection in a separate thread. The destructor joins that thread.
class ServedCall {
public:
    ServedCall(ByteStream caller, const std::function<void(ByteStream&)>& serve)
        : thread_(worker::start_quiet_thread([this, &serve, stream = std::move(caller)]() mutable {
              try {
                  serve(stream);
              } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch): the caller sees the connection end
              }
              is_done_ = true;
          })) {
    }
    ServedCall(const ServedCall&) = delete;
    ServedCall& operator=(const ServedCall&) = delete;
    ~ServedCall() {
        thread_.join();
    }

    [[nodiscard]] bool is_done() const {
        return is_done_;
    }

private:
    std::atomic<bool> is_done_ = false;
    std::thread thread_;
};

// Runs `use`, and converts the exceptions of a failed connection into an Error with `is_missing` set.
Result<void> try_connection(const std::function<void()>& use) try {
    use();
    return {};
} catch (const ddlaunch::CheckpointError& error) {
    return unexpected(Error{error.what(), true});
} catch (const ddlaunch::StoreError& error) {
    return unexpected(Error{error.what(), true});
}

std::string path_of_part(const AgentParts& agent, const wire::PartName& name) {
    return concat({agent.directory(), "/", wire::to_text(name)});
}

// Returns why open_part() has failed. Call it right after the failure, because it reads errno.
std::string why_not_open(const PartSource& source) {
    return source.is_on_disk ? std::generic_category().message(errno) : "the agent has dropped it";
}

unexpected<Error> unusable_copy(const AgentParts& agent, const PartSource& source, std::string_view reason) {
    return fail(concat({place_of_copy(agent, source), " is damaged or cannot be fetched: ", reason}));
}

Result<Image> checked_image(os::Fd file) try {
    Image image(std::move(file));
    return image.is_intact() ? Result<Image>(std::move(image)) : fail("it has a wrong checksum");
} catch (const ddlaunch::CheckpointError&) {
    return fail("its header is damaged");
}

// Opens and verifies a part on this node. A part on disk is copied into memory. If there is not enough memory for that,
// the file on disk is mapped directly.
Result<Image> read_part(SnapshotSession& session, const PartSource& source, const WaitLimit& limit) {
    os::Fd file = open_part(session.agent, source.part, source.is_on_disk);
    if (!file) {
        return fail(why_not_open(source));
    }
    if (source.is_on_disk) {
        try {
            ByteStream stream(os::Fd(::fcntl(file.get(), F_DUPFD_CLOEXEC, 0)), "it");
            return Image::read(stream, stamp_of(source.part.snapshot), limit, {session.pool.space().memory_room});
        } catch (const NoRoom&) {
            return checked_image(std::move(file));
        }
    }
    return checked_image(std::move(file));
}

// Makes one attempt to fetch a part. An error has `is_missing` set if the transfer failed, and not if the bytes arrived
// but were wrong.
Result<Image> fetch_once(SnapshotSession& session, const ResumeTask::Fetch& fetch, bool is_local,
                         const WaitLimit& limit) try {
    const PartSource& source = fetch.source;
    if (is_local) {
        return read_part(session, source, limit);
    }
    const PartCall call = source.is_on_disk ? PartCall::kFromDisk : PartCall::kFromMemory;
    ByteStream server = call_server(session, fetch.contact, source.rank, call, source.part, limit);
    return Image::read(server, stamp_of(source.part.snapshot), limit, session.pool.space());
} catch (const ddlaunch::CheckpointError& error) {
    return unexpected(Error{error.what(), true});
} catch (const ddlaunch::StoreError& error) {
    return unexpected(Error{error.what(), true});
}

// Sends a spare node a question about its disk, and returns the answer. If none comes, it warns and returns "".
std::string ask_about_disk(ByteStream& spare, const std::string& question, const WaitLimit& limit) {
    send_counted(spare, question, limit);
    std::optional<std::string> answer;
    const Result<void> result = try_connection([&spare, &limit, &answer] { answer = receive_counted(spare, limit); });
    if (!answer) {
        warn_of_snapshots("a spare has not said what its disk holds, so a snapshot there may be passed over: " +
                          (result ? "it has closed the connection" : result.error().message));
    }
    return answer.value_or("");
}

}  // namespace

os::Fd open_part(const AgentParts& agent, const wire::PartName& name, bool is_on_disk) {
    return is_on_disk ? os::Fd(::open(path_of_part(agent, name).c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC))
                      : agent.get(name);
}

// Errors in accepting a connection are not reported here, because the client reports its own failure.
void serve_callers(RankListener& listener, const std::atomic<bool>& is_closing,
                   const std::function<void(ByteStream&)>& serve) {
    const WaitLimit limit{.is_cancelled = &is_closing};
    for (std::list<ServedCall> calls; !is_closing;) {
        calls.remove_if([](const ServedCall& call) { return call.is_done(); });
        if (calls.size() >= kCallersAtOnce) {
            std::this_thread::sleep_for(kServerPause);
            continue;
        }
        try {
            calls.emplace_back(listener.next(kCallersAtOnce, worker::Deadline(limit.timeout), "a caller", limit).stream,
                               serve);
        } catch (const std::exception&) {
            std::this_thread::sleep_for(is_closing ? std::chrono::milliseconds() : kServerPause);
        }
    }
}

void answer_as_spare(ByteStream& caller, const OpenPart& open, const ListParts& list, const AddDirectory& add_directory,
                     const OfferRecords& offer_records) {
    const WaitLimit limit;
    const std::string request = receive_text(caller, limit);
    const auto call = static_cast<PartCall>(request.at(0));
    if (call == PartCall::kOffer) {
        const wire::TrainingKey key{std::stoull(request.substr(1))};
        send_counted(caller, encode_resume_offer(list(key)), limit);
        if (const std::optional<std::string> directory = receive_counted(caller, limit)) {
            send_counted(caller, encode_resume_offer({.contact = {}, .on_disk = add_directory(key, *directory)}),
                         limit);
        }
    } else if (call == PartCall::kRecords) {
        send_counted(caller, offer_records(receive_counted(caller, limit).value_or("")), limit);
    } else if (const auto name = wire::parse_part_name(request.substr(1))) {
        serve_read(caller, call, *name, open, limit);
    }
}

std::string fetch_records(const SnapshotSession& session, const Contact& spare, const std::string& request,
                          const WaitLimit& limit) {
    std::string answer;
    static_cast<void>(try_connection([&session, &spare, &request, &limit, &answer] {
        ByteStream server = call_holder(session.world, session.tls_key, spare, kFirstSpare, limit, OnRefusal::kFail);
        send_text(server, {static_cast<char>(PartCall::kRecords)}, limit);
        answer = ask_about_disk(server, request, limit);
    }));
    return answer;
}

Result<ResumeOffer> fetch_offer(const SnapshotSession& session, const Contact& spare, const WaitLimit& limit) {
    std::optional<ResumeOffer> offer;
    const Result<void> result = try_connection([&session, &spare, &limit, &offer] {
        ByteStream server = call_holder(session.world, session.tls_key, spare, kFirstSpare, limit, OnRefusal::kFail);
        send_text(server, static_cast<char>(PartCall::kOffer) + std::to_string(session.agent.key()), limit);
        offer = decode_resume_offer(receive_counted(server, limit).value_or(""));
        if (!offer) {
            return;
        }
        if (const auto files = decode_resume_offer(ask_about_disk(server, session.agent.directory(), limit))) {
            offer->on_disk.insert(offer->on_disk.end(), files->on_disk.begin(), files->on_disk.end());
        }
    });
    if (!offer) {
        return fail(result ? "its list of parts has not arrived" : result.error().message);
    }
    offer->contact = spare;
    return std::move(*offer);
}

PartServer::PartServer(SnapshotSession& session)
    : session_(session), listener_(session.world, session.tls_key), thread_(worker::start_quiet_thread([this] {
          serve_callers(listener_, session_.is_closing, [this](ByteStream& caller) { serve(caller); });
      })) {
}

PartServer::~PartServer() {
    session_.is_closing = true;
    thread_.join();
}

void PartServer::serve(ByteStream& caller) {
    const WaitLimit limit = session_.in_background();
    const std::string request = receive_text(caller, limit);
    const auto name = request.empty() ? std::nullopt : wire::parse_part_name(std::string_view(request).substr(1));
    if (!name || name->snapshot.key != session_.agent.key()) {
        return;
    }
    const auto call = static_cast<PartCall>(request.front());
    if (serve_read(caller, call, *name, std::bind_front(open_part, std::cref(session_.agent)), limit)) {
        return;
    }
    const std::string answer = take_copy(caller, *name, call == PartCall::kSurplusCopy);
    // If this node began to leave during the copy, its handover of parts to other nodes may have missed this part. So
    // the sender is told that the node is leaving, even if the part has arrived.
    send_text(caller, worker::is_node_leaving() ? std::string(kIsLeaving) : answer, limit);
    // Closing with unread bytes would reset the connection, and the answer could be lost.
    for (std::string rest(kChunkBytes, '\0'); caller.fill(rest, limit);) {
    }
}

// Receives a copy of another rank's part, and hands it to the agent. Returns the final answer for the sender: kHasIt,
// or the reason why the part is not held.
std::string PartServer::take_copy(ByteStream& caller, const wire::PartName& name, bool is_surplus) try {
    WaitLimit limit = session_.in_background();
    limit.should_stop = worker::is_node_leaving;
    limit.check_round();
    if (os::Fd held = session_.agent.get(name); held && checked_image(std::move(held))) {
        return std::string(kHasIt);
    }
    send_text(caller, std::string(kSendIt), session_.in_background());
    StateBuffer buffer = is_surplus ? surplus_buffer(name.index) : session_.pool.take(name.index);
    if (!buffer.receive(caller, stamp_of(name.snapshot), limit)) {
        return "it has arrived damaged";
    }
    session_.pool.hold(name, std::move(buffer));
    return std::string(kHasIt);
} catch (const NoRoom& error) {
    return error.what();
} catch (const ddlaunch::RoundBroken& error) {
    return error.what();
}

// Returns a buffer on disk for a surplus copy, which is one beyond the single copy that each rank holds in memory. A
// buffer that is told that no memory is free moves to disk at its first write. If the disk cannot be used, a buffer in
// memory is returned, because that is better than no copy.
StateBuffer PartServer::surplus_buffer(std::uint64_t index) {
    const auto tell_once = [this](LogLevel level, std::string_view where) {
        if (!has_told_of_surplus_.exchange(true)) {
            tell_of_snapshots(level, concat({"another node has over half of all ranks, so rank ",
                                             std::to_string(session_.world.rank), " holds surplus copies ", where}));
        }
    };
    const std::string& directory = session_.agent.directory();
    StateBuffer on_disk({[] { return std::uint64_t{0}; }, directory});
    try {
        on_disk.append("-");
    } catch (const NoRoom&) {
        tell_once(LogLevel::kWarning,
                  concat({"in memory, beyond four times its state: ", directory, " is not on a writable disk"}));
        return session_.pool.take(index);
    }
    tell_once(LogLevel::kInfo, "on disk, which is slower: " + directory);
    return on_disk;
}

CopyResult copy_to(SnapshotSession& session, const Peer& peer, const wire::PartName& name, int file) try {
    const WaitLimit limit = session.in_background();
    const PartCall call = peer.uses_disk ? PartCall::kSurplusCopy : PartCall::kCopy;
    ByteStream server =
        call_server(session, peer.contact, peer.rank, call, name, session.in_background(kCopyDialTimeout));
    std::string answer = receive_text(server, limit);
    if (answer == kSendIt) {
        PacedCopy pace(session.link, server.fd(), limit);
        send_file(server, file, limit, &pace);
        pace.finish();
        answer = receive_text(server, limit);
    }
    if (answer == kIsLeaving) {
        return {CopyOutcome::kLeaving, "its node is leaving"};
    }
    return answer == kHasIt ? CopyResult() : CopyResult{CopyOutcome::kFailed, answer};
} catch (const ddlaunch::StoreError& error) {
    return {CopyOutcome::kFailed, error.what()};
} catch (const ddlaunch::CheckpointError& error) {
    return {CopyOutcome::kFailed, error.what()};
}

Result<Image> fetch_part(SnapshotSession& session, const ResumeTask::Fetch& fetch, const WaitLimit& limit) {
    const PartSource& source = fetch.source;
    const auto first_on_node = static_cast<std::uint64_t>(session.world.rank - session.world.local_rank);
    const bool is_local = source.rank == first_on_node;
    const worker::Deadline deadline(limit.timeout);
    Result<Image> image = fetch_once(session, fetch, is_local, limit);
    // Retry a failed transfer a few times. This copy may be the only one, and giving it up would make the resume drop
    // the snapshot's other parts too.
    for (int pause = 1; !image && image.error().is_missing && !is_local && pause <= kFetchRetries && !deadline.passed();
         ++pause) {
        std::this_thread::sleep_for(pause * kFetchPause);
        image = fetch_once(session, fetch, is_local, limit);
    }
    if (image && decode_part(source.part, image->bytes().substr(kCheckpointHeaderBytes))) {
        return image;
    }
    return unusable_copy(session.agent, source,
                         image ? "it is another part, or of a newer format" : image.error().message);
}

std::string place_of_copy(const AgentParts& agent, const PartSource& source) {
    const std::string place = source.is_on_disk ? path_of_part(agent, source.part)
                                                : "the copy of " + wire::to_text(source.part) + " in memory";
    return concat({place, " at ", holder_name(source.rank)});
}

Result<void> verify_local_copy(const AgentParts& agent, const PartSource& source) {
    const os::Fd file = open_part(agent, source.part, source.is_on_disk);
    const Result<void> intact = file ? verify_part_file(file.get(), source.part) : fail(why_not_open(source));
    return intact ? intact : unusable_copy(agent, source, intact.error().message);
}

Result<void> read_local_ranges(const AgentParts& agent, const PartSource& source, std::span<const ByteRange> ranges,
                               const RangeConsumer& consume) {
    const os::Fd file = open_part(agent, source.part, source.is_on_disk);
    if (!file) {
        return unexpected(Error{why_not_open(source), !source.is_on_disk});
    }
    return read_file_ranges(file.get(), ranges, consume);
}

// Each request opens a new connection, because an idle connection would occupy one of the server's threads.
Result<void> fetch_ranges(const ddlaunch::World& world, const std::string& key, const ResumeTask::Fetch& fetch,
                          std::span<const ByteRange> ranges, const RangeConsumer& consume, const WaitLimit& limit) {
    std::optional<ByteStream> server;
    Result<void> result = try_connection([&server, &world, &key, &fetch, ranges, &limit] {
        const auto& [name, rank, is_on_disk] = fetch.source;
        const PartCall call = is_on_disk ? PartCall::kRangesFromDisk : PartCall::kRangesFromMemory;
        server = call_holder(world, key, fetch.contact, rank, limit, OnRefusal::kFail);
        send_text(*server, static_cast<char>(call) + wire::to_text(name), limit);
        server->send(encode_range_request(ranges), limit);
    });
    std::string bytes;
    for (auto range = ranges.begin(); result && range != ranges.end(); ++range) {
        bytes.resize(range->size);
        result = try_connection([&server, &bytes, &limit] {
            if (!server->fill(bytes, limit)) {
                throw ddlaunch::CheckpointError("its holder has stopped sending");
            }
        });
        if (result) {
            result = consume(bytes);
        }
    }
    return result;
}

}  // namespace ddl::state
