// Implements the readers of platform_readers.hpp for cloud services and Kubernetes operators.
#include <algorithm>

#include "base/host_text.hpp"
#include "base/text.hpp"
#include "plan/config/config_tree.hpp"
#include "plan/rendezvous/rendezvous_derivation.hpp"
#include "plan/schedulers/platform_readers.hpp"

namespace ddl::plan {

namespace {

// What a platform says about this node: the number of nodes, this node's index, and the address of the first node. Each
// value is followed by the name of the environment variable that it came from.
struct NumberedNode {
    int nodes;
    std::string nodes_variable;
    int index;
    std::string index_variable;
    std::string head;  // The first node's address, as HOST or HOST:PORT.
    std::string head_variable;
};

// Returns the group of launchers that `node` belongs to. Returns nullopt for a single node, and under mpirun, whose own
// variables define the group. If stdin is a terminal, a person has probably typed the command on this node only, so the
// group's `doubt` is set.
std::optional<TaskGroup> group_around(const PlatformFacts& facts, const NumberedNode& node) {
    const Result<Endpoint> head = parse_endpoint(node.head, kRendezvousPort);
    if (facts.mpi || node.nodes < 2 || node.nodes > kMaxNodes) {
        return std::nullopt;
    }
    TaskGroup group;
    group.tasks = group.nodes = node.nodes;
    group.nodes_variable = node.nodes_variable;
    group.index_variable = node.index_variable;
    group.names_variable = node.head_variable;
    group.one_console = false;
    if (!head || head->port == 0 || node.index < 0 || node.index >= node.nodes) {
        group.doubt = kTypeNodesAndEndpoint;
        return group;
    }
    group.index = node.index;
    group.head = head->host;
    group.port = head->port;
    if (facts.host.stdin_is_terminal) {
        group.doubt = "start ddlaunch on each node with --nnodes " + std::to_string(node.nodes);
    }
    return group;
}

std::string master_of(const PlatformFacts& facts) {
    const int port = facts.number("MASTER_PORT");
    const bool has_port = port > 0 && port <= UINT16_MAX;
    return host_and_port(facts.text("MASTER_ADDR"), has_port ? static_cast<std::uint16_t>(port) : kStaticPort);
}

// Returns a group with an unknown number of nodes, for a job that sets only WORLD_SIZE and MASTER_ADDR. WORLD_SIZE
// counts processes, and a node may have several of them, so the user is told to pass --nnodes.
std::optional<TaskGroup> group_of_unknown_nodes(const PlatformFacts& facts) {
    if (facts.mpi || facts.number("WORLD_SIZE") < 2 || !facts.has("MASTER_ADDR")) {
        return std::nullopt;
    }
    TaskGroup group;
    group.name = "the job with WORLD_SIZE=" + facts.text("WORLD_SIZE");
    group.doubt = kTypeNodesAndEndpoint;
    return group;
}

// Returns the member `key` of a JSON object, or an empty node if there is no such member.
const ConfigNode& json_entry(const ConfigNode& map, std::string_view key) {
    static const ConfigNode kNone;
    const auto found = std::ranges::find(map.items, key, &ConfigNode::key);
    return found == map.items.end() ? kNone : *found;
}

ConfigNode json_or_nothing(const std::string& text) {
    return read_json(text, "").value_or(ConfigNode());
}

// Reads the group from the variables of Volcano's plugins `svc` and `env`, which list the pods of each task in
// VC_<TASK>_HOSTS. If the job has several tasks, VC_TASK_INDEX does not say which task this pod belongs to, so the user
// is told to pass the flags.
std::optional<TaskGroup> read_volcano_task(const PlatformFacts& facts) {
    std::vector<std::string> lists;
    for (const std::string& variable : facts.host.environment) {
        const std::string name = variable.substr(0, variable.find('='));
        if (name.starts_with("VC_") && name.ends_with("_HOSTS")) {
            lists.push_back(name);
        }
    }
    if (lists.empty() || facts.mpi) {
        return std::nullopt;
    }
    if (lists.size() > 1) {
        TaskGroup group;
        group.doubt = kTypeNodesAndEndpoint;
        return group;
    }
    const std::string text = facts.text(lists.front());
    const std::vector<std::string_view> hosts = split(text, ',');
    return group_around(facts, {static_cast<int>(hosts.size()), lists.front(), facts.number("VC_TASK_INDEX"),
                                "VC_TASK_INDEX", text.substr(0, text.find(',')), lists.front()});
}

}  // namespace

// SageMaker's training toolkit sets the SM_ variables, but a container image may lack that toolkit. The hosts are then
// read from the file resourceconfig.json.
std::optional<TaskGroup> read_sagemaker(const PlatformFacts& facts) {
    const bool by_variables = facts.has("SM_HOSTS");
    const std::string source = by_variables ? "SM_HOSTS" : "/opt/ml/input/config/resourceconfig.json";
    const ConfigNode said = json_or_nothing(by_variables ? facts.text(source) : facts.file(source));
    const std::string own = by_variables ? facts.text("SM_CURRENT_HOST") : json_entry(said, "current_host").text;
    std::vector<std::string> hosts;
    for (const ConfigNode& host : (by_variables ? said : json_entry(said, "hosts")).items) {
        hosts.push_back(host.text);
    }
    if (hosts.empty()) {
        return std::nullopt;
    }
    std::ranges::sort(hosts, natural_less);
    const int index = static_cast<int>(std::ranges::find(hosts, own) - hosts.begin());
    return group_around(facts, {static_cast<int>(hosts.size()), source, index,
                                by_variables ? "SM_CURRENT_HOST" : source, hosts.front(), source});
}

// AWS Batch does not tell the main node its own address, so that node uses localhost. The main node need not have index
// 0, so the nodes are renumbered to give it rank 0.
std::optional<TaskGroup> read_aws_batch(const PlatformFacts& facts) {
    constexpr const char* kAddress = "AWS_BATCH_JOB_MAIN_NODE_PRIVATE_IPV4_ADDRESS";
    const int own = facts.number("AWS_BATCH_JOB_NODE_INDEX");
    const int main = facts.number("AWS_BATCH_JOB_MAIN_NODE_INDEX");
    if (own < 0 || main < 0) {
        return std::nullopt;
    }
    const int rank = own == main ? 0 : own + static_cast<int>(own < main);
    return group_around(
        facts, {facts.number("AWS_BATCH_JOB_NUM_NODES"), "AWS_BATCH_JOB_NUM_NODES", rank, "AWS_BATCH_JOB_NODE_INDEX",
                own == main ? "localhost" : facts.text(kAddress), kAddress});
}

std::optional<TaskGroup> read_azure_ml(const PlatformFacts& facts) {
    if (facts.number("NODE_COUNT") != facts.number("WORLD_SIZE")) {
        return group_of_unknown_nodes(facts);
    }
    return group_around(facts, {facts.number("NODE_COUNT"), "NODE_COUNT", facts.number("NODE_RANK"), "NODE_RANK",
                                master_of(facts), "MASTER_ADDR"});
}

// Only Vertex AI's worker pools 0 and 1 take part, because pools 2 and 3 are parameter servers and evaluators. Older
// jobs call the first two pools "chief" and "worker".
std::optional<TaskGroup> read_vertex(const PlatformFacts& facts) {
    const ConfigNode spec = json_or_nothing(facts.text("CLUSTER_SPEC"));
    const ConfigNode& cluster = json_entry(spec, "cluster");
    const bool has_pools = !json_entry(cluster, "workerpool0").items.empty();
    const ConfigNode& first = json_entry(cluster, has_pools ? "workerpool0" : "chief");
    const ConfigNode& others = json_entry(cluster, has_pools ? "workerpool1" : "worker");
    const ConfigNode& task = json_entry(spec, "task");
    const std::string& pool = json_entry(task, "type").text;
    const Result<int> index = parse_count(json_entry(task, "index").text, 0, kMaxNodes);
    if (first.items.empty() || !index || pool.empty() || (pool != first.key && pool != others.key)) {
        return std::nullopt;
    }
    const int before = pool == first.key ? 0 : static_cast<int>(first.items.size());
    return group_around(facts, {static_cast<int>(first.items.size() + others.items.size()), "CLUSTER_SPEC",
                                before + *index, "CLUSTER_SPEC", first.items.front().text, "CLUSTER_SPEC"});
}

std::optional<TaskGroup> read_skypilot(const PlatformFacts& facts) {
    const std::string text = facts.text("SKYPILOT_NODE_IPS");
    const std::vector<std::string_view> addresses = split(trim(text), '\n');
    return group_around(facts,
                        {static_cast<int>(addresses.size()), "SKYPILOT_NODE_IPS", facts.number("SKYPILOT_NODE_RANK"),
                         "SKYPILOT_NODE_RANK", text.substr(0, text.find('\n')), "SKYPILOT_NODE_IPS"});
}

// Reads the group from the variables of a Kubernetes operator. Under Volcano and PAI, WORLD_SIZE is the number of pods.
// Kubeflow's WORLD_SIZE may count processes instead, but Kubeflow also sets PET_* variables, which ddlaunch reads as
// flags, so no group is returned for it.
std::optional<TaskGroup> read_kubernetes(const PlatformFacts& facts) {
    if (facts.has("PET_NNODES") || facts.has("LOCAL_RANK")) {
        return std::nullopt;
    }
    if (!facts.has("WORLD_SIZE") || !facts.has("MASTER_ADDR")) {
        return read_volcano_task(facts);
    }
    std::optional<TaskGroup> group = group_around(
        facts,
        {facts.number("WORLD_SIZE"), "WORLD_SIZE", facts.number("RANK"), "RANK", master_of(facts), "MASTER_ADDR"});
    if (group && facts.number("NPROC_PER_NODE") > 0) {
        group->workers = {facts.text("NPROC_PER_NODE"), "NPROC_PER_NODE"};
    }
    return group;
}

// Detects an unknown platform that sets RANK, WORLD_SIZE and MASTER_ADDR. If LOCAL_RANK is set too, this process is a
// worker of another launcher instead, and no group is returned.
std::optional<TaskGroup> read_unknown_platform(const PlatformFacts& facts) {
    return facts.has("RANK") && !facts.has("LOCAL_RANK") ? group_of_unknown_nodes(facts) : std::nullopt;
}

}  // namespace ddl::plan
