#include "worker/nccl/outer_group.hpp"

#include <algorithm>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "ddlaunch/detail/nccl_library.hpp"
#include "worker/nccl/supervised_comm.hpp"

namespace ddl::worker::nccl {
namespace {

using Comms = std::vector<std::shared_ptr<SupervisedComm>>;

struct OpenGroup {
    int depth = 0;
    Comms comms;
};

OpenGroup& open_group() {
    thread_local OpenGroup group;
    return group;
}

struct GroupEnd {
    int (*end)(const void*);
    const void* context;
    std::span<const std::shared_ptr<SupervisedComm>> not_entered;
    std::optional<int> result;
};

// Recursively nests the call() of each communicator inside the previous one, and ends the group in the innermost.
int end_inside_calls(GroupEnd* ending) {
    if (ending->not_entered.empty()) {
        return ending->result.emplace(ending->end(ending->context));
    }
    SupervisedComm& comm = *ending->not_entered.front();
    ending->not_entered = ending->not_entered.subspan(1);
    const auto rest = [](const void* context, ncclComm* /*comm*/) {
        return end_inside_calls(*static_cast<GroupEnd* const*>(context));
    };
    comm.call("ncclGroupEnd", rest, static_cast<const void*>(&ending));
    return kSuccess;
}

int end_supervised(const Comms& comms, GroupEnd ending) {
    try {
        return end_inside_calls(&ending);
    } catch (const Error& error) {
        // A communicator was closed or released while the group was open, so end the group without supervision.
        if (!ending.result && error.code() == Errc::kInvalid) {
            return ending.end(ending.context);
        }
        for (const auto& comm : comms) {
            comm->defer(error);
        }
        const int result = ending.result.value_or(kSuccess);
        return result == kSuccess || result == kInProgress ? kSystemError : result;
    }
}

}  // namespace

void note_use_in_group(SupervisedComm& comm) {
    OpenGroup& group = open_group();
    if (group.depth > 0 && std::ranges::none_of(group.comms, [&comm](const auto& one) { return one.get() == &comm; })) {
        group.comms.push_back(comm.shared_from_this());
    }
}

void forget_open_group() noexcept {
    open_group() = {};
}

}  // namespace ddl::worker::nccl

namespace ddlaunch::nccl::detail {

int start_group(int (*start)(const void*), const void* context) noexcept {
    ++ddl::worker::nccl::open_group().depth;
    return start(context);
}

int end_group(int (*end)(const void*), const void* context) noexcept {
    namespace own = ddl::worker::nccl;
    own::OpenGroup& group = own::open_group();
    group.depth = std::max(group.depth - 1, 0);
    if (group.depth > 0 || group.comms.empty()) {
        return end(context);
    }
    const own::Comms comms = std::exchange(group.comms, {});
    return own::end_supervised(comms, {.end = end, .context = context, .not_entered = comms, .result = std::nullopt});
}

}  // namespace ddlaunch::nccl::detail
