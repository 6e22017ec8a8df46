#include "run/access/agent_keys.hpp"

#include "base/concat.hpp"
#include "plan/rendezvous/token.hpp"
#include "run/access/token_file.hpp"

namespace ddl::run {
namespace {

constexpr std::string_view kInHome = "/.config/ddlaunch/token";

// Anybody who reaches the port can read this text. So it does not name the home directory, which would reveal the
// account's name.
std::string how_to_get_token(const plan::LaunchPlan& plan) {
    const plan::RendezvousPlan& job = plan.rendezvous;
    if (job.token_file.empty()) {
        return job.token_is_standard
                   ? plan.node_name + " cannot store a token, so start all nodes with the same DDLAUNCH_TOKEN"
                   : "give this node the DDLAUNCH_TOKEN of " + plan.node_name;
    }
    const std::string file = job.token_file.ends_with(kInHome) ? concat({"~", kInHome}) : job.token_file;
    return "copy " + file + " from " + plan.node_name + " to this node" +
           (job.token_is_standard ? "" : ", and pass it with --token-file");
}

}  // namespace

Result<std::shared_ptr<net::Keys>> make_agent_keys(plan::LaunchPlan& plan) {
    plan::RendezvousPlan& job = plan.rendezvous;
    auto keys = std::make_shared<net::Keys>();
    if (job.kind == plan::Rendezvous::kLocal) {
        return keys;
    }
    if (const Result<void> loaded = net::load_encryption(); !loaded) {
        // Without keys, the port of a single node refuses everybody. Only commands from other hosts would use it.
        return job.max_nodes == 1 ? Result<std::shared_ptr<net::Keys>>(keys)
                                  : fail("a job of several nodes is encrypted: " + loaded.error().message);
    }
    if (job.token.empty()) {
        const Result<std::string> made = make_automatic_token(job.token_file);
        if (!made) {
            return unexpected(made.error());
        }
        job.token = *made;
    }
    keys->token = job.token;
    keys->job_key = net::fresh_job_key(job.token);
    keys->munge = job.munge ? net::Munge::open() : std::nullopt;
    if (job.allows_meetings && !keys->munge && !is_on_network(job.token_file)) {
        keys->meeting_text = user_text(plan.user) + " runs " + job.command_digest;
    }
    keys->has_public_key = job.is_open_to_all;
    keys->how_to_get_token = how_to_get_token(plan);
    return keys;
}

std::string unusual_token_source(const plan::RendezvousPlan& job) {
    if (job.token_file.empty()) {
        return job.token_is_standard ? "" : plan::kTokenVariable;
    }
    return job.token_file.ends_with(kInHome) ? "" : job.token_file;
}

void read_token_again(const plan::RendezvousPlan& job, net::Keys& keys) {
    const Result<plan::SecretFile> file = read_secret(job.token_file);
    if (const auto token = file ? plan::parse_token(file->text, job.token_file) : unexpected(file.error())) {
        keys.token = token->text;
        if (!token->is_automatic) {
            keys.meeting_text.clear();
            keys.munge.reset();
        }
    }
}

}  // namespace ddl::run
