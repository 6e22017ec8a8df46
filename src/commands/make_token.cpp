// Implements `ddlaunch token`, which creates the token file that this user's later jobs find automatically.
#include "commands/subcommands.hpp"
#include "plan/rendezvous/token.hpp"
#include "run/access/token_file.hpp"

namespace ddl::commands {

int perform(const plan::MakeToken& wish, const plan::HostFacts& host) {
    const std::string path = wish.output.empty() ? plan::standard_token_path(host) : wish.output;
    if (path.empty()) {
        return complain({"token: neither HOME nor XDG_CONFIG_HOME is set; try --output FILE"});
    }
    // A token that a launch has made only loses its mark, so that running jobs and its copies stay valid.
    const Result<plan::Token> present = wish.force ? plan::Token() : plan::find_token(path, host);
    const bool is_automatic = present && present->is_automatic;
    const Result<bool> is_new =
        run::write_token(path, is_automatic ? present->text : run::draw_token(), wish.force || is_automatic);
    if (!is_new) {
        return complain({"token: cannot write " + path + ": " + is_new.error().message});
    }
    if (!*is_new) {
        return plan::find_token(path, host)
                   ? print(path + " holds a token already; --force replaces it.\n")
                   : complain({"token: " + path + " exists, but holds no token; --force replaces it"});
    }
    return print("Wrote " + path + ".\n" +
                 (wish.output.empty() ? "Your jobs now admit only nodes that have it. If the nodes do not share this "
                                        "directory, copy the file to each.\n"
                                      : "Pass it to every node with --token-file.\n"));
}

}  // namespace ddl::commands
