#include "state/engine/spare_server.hpp"

#include <fcntl.h>

#include <algorithm>
#include <mutex>

#include "state/engine/part_transfer.hpp"
#include "state/engine/resume.hpp"
#include "state/engine/resume_codec.hpp"
#include "worker/tls_keys.hpp"

namespace ddl::state {
namespace {

// Lists and opens the parts that this spare can serve. It is thread-safe, because each connection has its own thread.
// The lock is not held while a disk is read, since a disk may hang.
class SpareStock {
public:
    explicit SpareStock(SpareParts parts) : parts_(std::move(parts)) {
    }

    [[nodiscard]] os::Fd open(const wire::PartName& name, bool is_on_disk) {
        if (!is_on_disk) {
            return os::Fd(::fcntl(parts_.held.at(name), F_DUPFD_CLOEXEC, 0));
        }
        for (const AgentParts& directory : directories_of(name.snapshot.key)) {
            if (os::Fd file = open_part(directory, name, true)) {
                return file;
            }
        }
        return {};
    }

    [[nodiscard]] ResumeOffer list(wire::TrainingKey key) {
        std::set<wire::PartName> held;
        for (const auto& [name, fd] : parts_.held) {
            if (name.snapshot.key == key) {
                held.insert(name);
            }
        }
        ResumeOffer offer{.contact = {}, .in_memory = ranges_of(held)};
        for (const AgentParts& directory : directories_of(key)) {
            const std::vector<PartRange> found = parts_on_disk(directory);
            offer.on_disk.insert(offer.on_disk.end(), found.begin(), found.end());
        }
        return offer;
    }

    [[nodiscard]] std::vector<PartRange> add_directory(wire::TrainingKey key, const std::string& directory) {
        std::unique_lock lock(mutex_);
        if (std::ranges::count(parts_.directories, std::pair(directory, key)) > 0) {
            return {};
        }
        parts_.directories.emplace_back(directory, key);
        lock.unlock();
        return parts_on_disk(AgentParts(0, directory, key));
    }

private:
    [[nodiscard]] std::vector<AgentParts> directories_of(wire::TrainingKey wanted) {
        const std::lock_guard lock(mutex_);
        std::vector<AgentParts> found;
        for (const auto& [directory, key] : parts_.directories) {
            if (key == wanted) {
                found.emplace_back(0, directory, key);
            }
        }
        return found;
    }

    // The mutex guards `parts_.directories`.
    std::mutex mutex_;
    SpareParts parts_;
};

}  // namespace

void serve_as_spare(const SpareParts& parts, const wire::SpareCall& call,
                    const std::function<void(const std::string&)>& announce, const OfferRecords& offer_records) {
    // This made-up world has several nodes, so that the listener accepts connections from other hosts.
    ddlaunch::World world;
    world.world_size = 2;
    world.local_world_size = 1;
    world.master_addr = call.master_addr;
    world.master_port = static_cast<std::uint16_t>(call.master_port);
    RankListener listener(world, worker::checkpoint_key());
    announce(encode_resume_offer({.contact = listener.contact()}));
    const std::atomic<bool> is_closing = false;
    SpareStock stock(parts);
    serve_callers(listener, is_closing, [&stock, &offer_records](ByteStream& caller) {
        answer_as_spare(caller, std::bind_front(&SpareStock::open, &stock), std::bind_front(&SpareStock::list, &stock),
                        std::bind_front(&SpareStock::add_directory, &stock), offer_records);
    });
}

}  // namespace ddl::state
