#include "commands/health/facts.hpp"

#include <algorithm>

#include "base/text.hpp"

namespace ddl::commands::health {
namespace {

constexpr std::int64_t kLongestList = 64;

// Encodes or decodes a struct as text, with one line for each field. The same class does both, so that each struct's
// fields need to be listed only once.
class Lines {
public:
    Lines() = default;
    explicit Lines(std::string_view text) : reading_(true), rest_(text) {
    }

    void field(std::string& text) {
        if (!reading_) {
            written_ += printable(text) + "\n";
            return;
        }
        const std::size_t end = rest_.find('\n');
        good_ = good_ && end != std::string_view::npos;
        text = good_ ? printable(rest_.substr(0, end)) : "";
        rest_.remove_prefix(good_ ? end + 1 : 0);
    }
    void field(std::int64_t& number) {
        std::string text = std::to_string(number);
        field(text);
        const std::optional<std::int64_t> read = parse_integer(text);
        good_ = good_ && read;
        number = std::clamp(read.value_or(0), kUnknown, kUnlimited);
    }
    void field(bool& flag) {
        std::int64_t number = flag ? 1 : 0;
        field(number);
        flag = number != 0;
    }
    void field(Version& version) {
        fields(version.of, version.value);
    }
    void field(AllReduce& run) {
        auto outcome = static_cast<std::int64_t>(run.outcome);
        fields(outcome, run.detail, run.gpu, run.model, run.best_us, run.megabytes);
        run.outcome = static_cast<Outcome>(std::clamp<std::int64_t>(outcome, 0, static_cast<int>(Outcome::kWrong)));
    }
    void field(Link& link) {
        fields(link.peer, link.resolved, link.refusal, link.stalled, link.best_us, link.wire_us, link.all_reduce);
    }
    void field(NodeFacts& n) {
        fields(n.name, n.role, n.unanswered, n.shm_bytes, n.shm_free, n.open_files, n.processes, n.address_space,
               n.locked_memory, n.has_gpus, n.gpu_users, n.versions, n.clock_before, n.clock_after, n.host_name,
               n.addresses, n.own_resolved, n.master_resolved, n.route, n.nccl.setting, n.nccl.name, n.gloo.setting,
               n.gloo.name, n.interface, n.address, n.port, n.mtu, n.megabits, n.links, n.shm_read_only);
        fields(n.has_mig, n.nccl_library, n.nccl_version, n.gpus, n.within, n.round_trips, n.hardware_fault,
               n.ports_down);
    }
    template <class T>
    void field(std::vector<T>& list) {
        std::int64_t count = std::min<std::int64_t>(std::ssize(list), kLongestList);
        field(count);
        good_ = good_ && count >= 0 && count <= kLongestList;
        list.resize(good_ ? static_cast<std::size_t>(count) : 0);
        for (T& one : list) {
            field(one);
        }
    }

    std::string write(auto value) {
        field(value);
        return written_;
    }
    template <class T>
    std::optional<T> read() {
        T value;
        field(value);
        return good_ && rest_.empty() ? std::optional(std::move(value)) : std::nullopt;
    }

private:
    template <class... T>
    void fields(T&... all) {
        (field(all), ...);
    }

    bool reading_ = false;
    bool good_ = true;
    std::string_view rest_;
    std::string written_;
};

}  // namespace

std::string encode(NodeFacts facts) {
    return Lines().write(std::move(facts));
}

std::optional<NodeFacts> decode(std::string_view text) {
    return Lines(text).read<NodeFacts>();
}

std::string encode(AllReduce run) {
    return Lines().write(std::move(run));
}

std::optional<AllReduce> decode_all_reduce(std::string_view text) {
    return Lines(text).read<AllReduce>();
}

std::string AllReduce::text() const {
    if (outcome == Outcome::kWrong) {
        return "gives a wrong sum";
    }
    return outcome == Outcome::kHung ? "hangs: " + detail : (is_fault() ? "fails: " : "cannot be tried: ") + detail;
}

std::string size_text(std::int64_t bytes) {
    if (bytes >= std::int64_t{10} << 30) {
        return std::to_string(bytes >> 30) + " GiB";
    }
    return bytes >= 1 << 20 ? std::to_string(bytes >> 20) + " MiB" : std::to_string(bytes >> 10) + " KiB";
}

}  // namespace ddl::commands::health
