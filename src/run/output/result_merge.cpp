#include "run/output/result_merge.hpp"

#include <algorithm>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <set>

#include "base/concat.hpp"
#include "core/rounds/failure_streak.hpp"

namespace ddl::run {
namespace {

using ResultJson = nlohmann::ordered_json;

void merge_warning(ResultJson& result, const ResultJson& event) {
    ResultJson& history = result.at("history");
    const bool is_failed_write = event.at("event") == "write_failed";
    const auto is_same = [&event](const ResultJson& known) {
        return known.at("generation") == event.at("generation") &&
               core::lasting_part(known.value("text", "")) == core::lasting_part(event.value("text", ""));
    };
    const bool is_warning = is_failed_write || event.at("event") == "warning" || event.at("event") == "node_excluded";
    if (!is_warning || std::any_of(history.begin(), history.end(), is_same)) {
        return;
    }
    history.push_back(event);
    if (is_failed_write) {
        result.at("last_write_error") = concat({event.value("host", ""), ": ", event.value("text", "")});
    }
}

// A sick node writes its result before the job has recorded its exclusion, which --requeue must find in the file.
void merge_exclusions(ResultJson& result, const ResultJson& other) {
    const ResultJson::json_pointer path("/account/nodes");
    for (const ResultJson& node : other.value(path, ResultJson::array())) {
        if (node.at("excluded") == true && result.contains(path)) {
            auto& nodes = result.at(path).get_ref<ResultJson::array_t&>();
            const auto known =
                std::ranges::find(nodes, node.at("name"), [](const ResultJson& one) { return one.at("name"); });
            (known == nodes.end() ? nodes.emplace_back(node) : *known).at("excluded") = true;
        }
    }
}

void merge_share(ResultJson& shares, const ResultJson& share) {
    for (ResultJson& known : shares) {
        if (known.at("snapshot") == share.at("snapshot")) {
            auto parts = known.at("parts").get<std::set<std::uint64_t>>();
            parts.merge(share.at("parts").get<std::set<std::uint64_t>>());
            known.at("parts") = parts;
            return;
        }
    }
    shares.push_back(share);
}

// Merges the step numbers and the lists of written parts. If `result` is from an earlier round than `other`, its values
// are replaced, because they may describe another training. std::max() works on unset steps, since JSON's null is less
// than any other value.
void merge_steps(ResultJson& result, const ResultJson& other) {
    if (result.at("generation") < other.at("generation")) {
        for (const char* const key : {"generation", "last_step", "disk_step", "snapshot_directory", "shares"}) {
            result.at(key) = other.at(key);
        }
    }
    for (const char* const key : {"last_step", "disk_step"}) {
        result.at(key) = std::max(result.at(key), other.at(key));
    }
    for (const ResultJson& share : other.at("shares")) {
        merge_share(result.at("shares"), share);
    }
    ResultJson& disk_step = result.at("disk_step");
    for (const ResultJson& share : result.at("shares")) {
        if (share.at("parts").size() == share.at("part_count").get<std::size_t>()) {
            disk_step = std::max(disk_step, share.at("step"));
        }
    }
    std::erase_if(result.at("shares").get_ref<ResultJson::array_t&>(),
                  [&disk_step](const ResultJson& share) { return !(disk_step < share.at("step")); });
}

}  // namespace

std::string merged_results(const std::string& kept, const std::string& other) try {
    ResultJson result = ResultJson::parse(kept);
    const ResultJson addition = ResultJson::parse(other);
    if (result.at("job_id") != addition.at("job_id") || addition.at("generation") < result.at("generation")) {
        return kept;
    }
    merge_steps(result, addition);
    merge_exclusions(result, addition);
    for (const ResultJson& event : addition.at("history")) {
        merge_warning(result, event);
    }
    return result.dump(2) + "\n";
} catch (const ResultJson::exception&) {
    return kept;
}

}  // namespace ddl::run
