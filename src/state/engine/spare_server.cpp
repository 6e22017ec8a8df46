#include "state/engine/spare_server.hpp"

#include <fcntl.h>

#include "state/engine/part_transfer.hpp"
#include "state/engine/resume.hpp"
#include "state/engine/resume_codec.hpp"
#include "worker/tls_keys.hpp"

namespace ddl::state {
namespace {

os::Fd open_on_spare(const SpareParts& parts, const wire::PartName& name, bool is_on_disk) {
    if (!is_on_disk) {
        return os::Fd(::fcntl(parts.held.at(name), F_DUPFD_CLOEXEC, 0));
    }
    for (const auto& [directory, key] : parts.directories) {
        if (os::Fd file = key == name.snapshot.key ? open_part(AgentParts(0, directory, key), name, true) : os::Fd()) {
            return file;
        }
    }
    return {};
}

ResumeOffer offer_of_spare(const SpareParts& parts, wire::TrainingKey wanted) {
    std::set<wire::PartName> held;
    for (const auto& [name, fd] : parts.held) {
        if (name.snapshot.key == wanted) {
            held.insert(name);
        }
    }
    ResumeOffer offer{.contact = {}, .in_memory = ranges_of(held)};
    for (const auto& [directory, key] : parts.directories) {
        if (key == wanted) {
            const std::vector<PartRange> found = parts_on_disk(AgentParts(0, directory, key));
            offer.on_disk.insert(offer.on_disk.end(), found.begin(), found.end());
        }
    }
    return offer;
}

}  // namespace

void serve_as_spare(const SpareParts& parts, const wire::SpareCall& call,
                    const std::function<void(const std::string&)>& announce) {
    ddlaunch::World world;  // the listener must expect callers from other nodes
    world.world_size = 2;
    world.local_world_size = 1;
    world.master_addr = call.master_addr;
    world.master_port = static_cast<std::uint16_t>(call.master_port);
    RankListener listener(world, worker::checkpoint_key());
    announce(encode_resume_offer({.contact = listener.contact()}));
    const std::atomic<bool> is_closing = false;
    serve_callers(listener, is_closing, [&parts](ByteStream& caller) {
        answer_as_spare(caller, std::bind_front(open_on_spare, std::cref(parts)),
                        std::bind_front(offer_of_spare, std::cref(parts)));
    });
}

}  // namespace ddl::state
