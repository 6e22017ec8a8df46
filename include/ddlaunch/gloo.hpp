// Gloo for the ranks of a job: a rendezvous store over ddlaunch::Store, and a connected context in one call, for the
// whole world or for the ranks of one colour.
//
// Header only; needs Gloo's headers and library, which nothing else of ddlaunch does. Every rank of the group calls it.
// Blocks at most the timeout until all have come, and as long again until all are connected. Connects in a thread, and
// the context starts Gloo's own (TCP transport). Never picks an address by host name: a rank listens where the job's
// store is reached from.
//
// Gloo has no version to ask for, and changed in April 2025: what differs is decided by what its classes have.
//
// If a peer fails while Gloo connects, Gloo's thread and sockets remain for up to five times the timeout. Gloo connects
// every pair of ranks, so each rank reads the addresses of all.
//
// `using namespace ddlaunch` makes gloo:: ambiguous. Write ::gloo::, or add `namespace gloo = ::gloo;` inside the
// function.
#pragma once

#include <gloo/rendezvous/context.h>
#include <gloo/rendezvous/store.h>
#include <gloo/transport/context.h>
#include <gloo/transport/tcp/device.h>
#include <gloo/transport/unbound_buffer.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include <ddlaunch/elastic.hpp>
#include <ddlaunch/group.hpp>
#include <ddlaunch/group_connecting.hpp>
#include <ddlaunch/route.hpp>
#include <ddlaunch/store.hpp>
#include <ddlaunch/worker.hpp>

namespace ddlaunch::gloo {

struct Options {
    std::string name = "world";  // contexts that different threads make at once need different names
    Colouring colouring;         // empty: one context of all ranks
    std::string address;         // numeric local address to listen on; empty: the one that leads to the store
    std::chrono::milliseconds timeout = std::chrono::seconds(60);  // to connect, and for each collective afterwards
};

// What Gloo needs of a store. Waits end after `timeout` unless Gloo names another limit; errors are StoreError.
class RendezvousStore final : public ::gloo::rendezvous::Store {
public:
    explicit RendezvousStore(ddlaunch::Store store, std::chrono::milliseconds timeout)
        : store_(std::move(store)), timeout_(timeout) {
    }

    void set(const std::string& key, const std::vector<char>& data) override {
        store_.set(key, std::string_view(data.data(), data.size()), timeout_);
        const std::lock_guard<std::mutex> lock(mutex_);
        keys_.push_back(key);
    }
    std::vector<char> get(const std::string& key) override {
        const std::string value = store_.get(key, timeout_);
        return {value.begin(), value.end()};
    }
    void wait(const std::vector<std::string>& keys) override {
        store_.wait(keys, timeout_);
    }
    void wait(const std::vector<std::string>& keys, const std::chrono::milliseconds& timeout) override {
        store_.wait(keys, timeout.count() > 0 ? timeout : timeout_);
    }

    // Those that were set through this object.
    [[nodiscard]] std::vector<std::string> keys() const {
        const std::lock_guard<std::mutex> lock(mutex_);
        return keys_;
    }

private:
    ddlaunch::Store store_;
    std::chrono::milliseconds timeout_;
    mutable std::mutex mutex_;
    std::vector<std::string> keys_;
};

namespace detail {

// All buffers of a context, so that whoever waits on one can be woken.
class Buffers {
public:
    void add(::gloo::transport::UnboundBuffer& buffer) {
        const std::lock_guard<std::mutex> lock(mutex_);
        buffers_.insert(&buffer);
    }
    void remove(::gloo::transport::UnboundBuffer& buffer) {
        const std::lock_guard<std::mutex> lock(mutex_);
        buffers_.erase(&buffer);
    }
    void check() const {
        if (aborted_.load()) {
            throw ::gloo::Exception("the round is broken");
        }
    }
    void abort() {
        const std::lock_guard<std::mutex> lock(mutex_);
        aborted_.store(true);
        for (::gloo::transport::UnboundBuffer* buffer : buffers_) {
            buffer->abortWaitRecv();
            buffer->abortWaitSend();
        }
    }

private:
    std::mutex mutex_;
    std::set<::gloo::transport::UnboundBuffer*> buffers_;
    std::atomic<bool> aborted_{false};
};

// Passes on what later Gloos can do beside sending and receiving: reach into a peer's buffer by its key.
template <class Base, class = void>
class WithKeys : public Base {
public:
    using Base::Base;

protected:
    [[nodiscard]] virtual Base& inner() const = 0;
};

template <class Base>
class WithKeys<Base, std::void_t<decltype(std::declval<const Base&>().getRemoteKey())>> : public Base {
    using KeyPointer = decltype(std::declval<const Base&>().getRemoteKey());
    using Key = typename KeyPointer::element_type;

public:
    using Base::Base;

    KeyPointer getRemoteKey() const override {
        return inner().getRemoteKey();
    }
    void put(const Key& key, std::uint64_t slot, std::size_t offset, std::size_t there, std::size_t bytes) override {
        inner().put(key, slot, offset, there, bytes);
    }
    void get(const Key& key, std::uint64_t slot, std::size_t offset, std::size_t there, std::size_t bytes) override {
        inner().get(key, slot, offset, there, bytes);
    }

protected:
    [[nodiscard]] virtual Base& inner() const = 0;
};

// A buffer whose waits end by an exception once its context is aborted; Gloo's own only return false, which its
// collectives do not look at.
class Buffer final : public WithKeys<::gloo::transport::UnboundBuffer> {
public:
    Buffer(std::unique_ptr<::gloo::transport::UnboundBuffer> wrapped, std::shared_ptr<Buffers> all)
        : WithKeys(wrapped->ptr, wrapped->size), inner_(std::move(wrapped)), all_(std::move(all)) {
        all_->add(*inner_);
    }
    ~Buffer() override {
        all_->remove(*inner_);
    }
    Buffer(const Buffer&) = delete;
    Buffer& operator=(const Buffer&) = delete;

    bool waitRecv(int* rank, std::chrono::milliseconds timeout) override {
        all_->check();
        return completed(inner_->waitRecv(rank, timeout));
    }
    bool waitSend(int* rank, std::chrono::milliseconds timeout) override {
        all_->check();
        return completed(inner_->waitSend(rank, timeout));
    }
    void abortWaitRecv() override {
        inner_->abortWaitRecv();
    }
    void abortWaitSend() override {
        inner_->abortWaitSend();
    }
    void send(int rank, std::uint64_t slot, std::size_t offset, std::size_t bytes) override {
        inner_->send(rank, slot, offset, bytes);
    }
    void recv(int rank, std::uint64_t slot, std::size_t offset, std::size_t bytes) override {
        inner_->recv(rank, slot, offset, bytes);
    }
    void recv(std::vector<int> ranks, std::uint64_t slot, std::size_t offset, std::size_t bytes) override {
        inner_->recv(std::move(ranks), slot, offset, bytes);
    }

private:
    [[nodiscard]] ::gloo::transport::UnboundBuffer& inner() const override {
        return *inner_;
    }
    [[nodiscard]] bool completed(bool done) const {
        all_->check();
        return done;
    }

    std::unique_ptr<::gloo::transport::UnboundBuffer> inner_;
    std::shared_ptr<Buffers> all_;
};

template <class Base, class = void>
class ReadsKeys : public Base {
public:
    using Base::Base;

protected:
    [[nodiscard]] virtual Base& inner() const = 0;
};

template <class Base>
class ReadsKeys<Base, std::void_t<decltype(std::declval<Base&>().deserializeRemoteKey(std::string()))>> : public Base {
public:
    using Base::Base;

    decltype(std::declval<Base&>().deserializeRemoteKey(std::string())) deserializeRemoteKey(
        const std::string& key) override {
        return inner().deserializeRemoteKey(key);
    }

protected:
    [[nodiscard]] virtual Base& inner() const = 0;
};

// The transport's context, but for the buffers.
class Transport final : public ReadsKeys<::gloo::transport::Context> {
public:
    Transport(std::shared_ptr<::gloo::transport::Context> wrapped, std::shared_ptr<Buffers> all)
        : ReadsKeys(wrapped->rank, wrapped->size), inner_(std::move(wrapped)), all_(std::move(all)) {
    }

    std::unique_ptr<::gloo::transport::Pair>& getPair(int peer) override {
        return inner_->getPair(peer);
    }
    std::unique_ptr<::gloo::transport::Pair>& createPair(int peer) override {
        return inner_->createPair(peer);
    }
    std::unique_ptr<::gloo::transport::UnboundBuffer> createUnboundBuffer(void* memory, std::size_t bytes) override {
        return std::make_unique<Buffer>(inner_->createUnboundBuffer(memory, bytes), all_);
    }

private:
    [[nodiscard]] ::gloo::transport::Context& inner() const override {
        return *inner_;
    }

    std::shared_ptr<::gloo::transport::Context> inner_;
    std::shared_ptr<Buffers> all_;
};

using StorePointer = std::shared_ptr<::gloo::rendezvous::Store>;
using DevicePointer = std::shared_ptr<::gloo::transport::Device>;

// Whether Gloo keeps the store (since April 2025), or only borrows it while it connects.
template <class Mesh, class = void>
inline constexpr bool kKeepsStore = false;
template <class Mesh>
inline constexpr bool kKeepsStore<Mesh, std::void_t<decltype(std::declval<Mesh&>().connectFullMesh(
                                            std::declval<StorePointer>(), std::declval<DevicePointer&>()))>> = true;

template <class Mesh>  // a template, so that only the form that this Gloo has is compiled
void connect_all(Mesh& mesh, StorePointer store, DevicePointer& device) {
    if constexpr (kKeepsStore<Mesh>) {
        mesh.connectFullMesh(std::move(store), device);
    } else {
        mesh.connectFullMesh(*store, device);
    }
}

}  // namespace detail

// A context whose operations can be made to fail from another thread.
class Context final : public ::gloo::rendezvous::Context {
public:
    using ::gloo::rendezvous::Context::Context;

    void connect(std::shared_ptr<::gloo::rendezvous::Store> store, std::shared_ptr<::gloo::transport::Device>& device) {
        detail::connect_all<::gloo::rendezvous::Context>(*this, std::move(store), device);
        transportContext_ = std::make_shared<detail::Transport>(transportContext_, buffers_);
    }
    // With a store that outlives the context.
    void connect(::gloo::rendezvous::Store& store, std::shared_ptr<::gloo::transport::Device>& device) {
        connect(std::shared_ptr<::gloo::rendezvous::Store>(std::shared_ptr<void>(), &store), device);
    }

    // Every operation under way, in whatever thread it is blocked, and every later one throws gloo::Exception. For
    // Round::on_broken; does not block. (closeConnections() is not enough: seen with Gloo of 2022, a send or a receive
    // under way on a connection that was closed waits until its timeout.)
    void abort() {
        buffers_->abort();
    }

private:
    std::shared_ptr<detail::Buffers> buffers_ = std::make_shared<detail::Buffers>();
};

// A Gloo context in which all ranks of the world are connected with each other, or those of this rank's colour;
// nullptr for a rank without colour. Throws StoreError (kTimeout names the missing ranks), gloo::Exception or
// std::invalid_argument, and may be called again then. Store::interrupt() ends it at any moment.
[[nodiscard]] inline std::shared_ptr<Context> make_context(const World& world, const ddlaunch::Store& store,
                                                           const Options& options = {}) {
    ddlaunch::detail::Meeting meeting(world, store, "context", options.name, options.colouring, options.timeout);
    if (meeting.group().rank < 0) {
        return nullptr;
    }
    meeting.wait_for_all();
    ::gloo::transport::tcp::attr attributes;
    attributes.hostname = ddlaunch::detail::listen_address(world, meeting, options.address);
    auto device = ::gloo::transport::tcp::CreateDevice(attributes);
    auto context = std::make_shared<Context>(meeting.group().rank, meeting.group().size());
    context->setTimeout(options.timeout);
    const auto keys = std::make_shared<RendezvousStore>(meeting.space().prefixed("gloo"), options.timeout);
    ddlaunch::detail::connect_together(meeting, [context, keys, device]() mutable { context->connect(keys, device); });
    std::vector<std::string> own_keys{ddlaunch::detail::address_key(world.rank)};
    for (const std::string& key : keys->keys()) {  // the device is not a lazy one, so all pairs are connected
        own_keys.push_back("gloo/" + key);
    }
    meeting.leave(own_keys);
    return context;
}

// The same with a connection of its own to the job's store.
[[nodiscard]] inline std::shared_ptr<Context> make_context(const World& world, const Options& options = {}) {
    return make_context(world, world.connect_store(ddlaunch::detail::connect_within(options.timeout)), options);
}

// The same for run_elastic: when the round breaks, this call and all operations of the context throw. Ignores SIGPIPE
// from now on unless the program handles it. The round keeps the context until it ends, so that the agent hears of
// this rank's exception before its peers see closed connections.
[[nodiscard]] inline std::shared_ptr<Context> make_context(Round& round, const Options& options = {}) {
    ddlaunch::detail::survive_broken_pipes();
    auto context = make_context(round.world(), round.store(ddlaunch::detail::connect_within(options.timeout)), options);
    if (context) {
        round.on_broken([context] { context->abort(); });
    }
    return context;
}

}  // namespace ddlaunch::gloo
