#include "run/commands/chores.hpp"

#include <cstdio>

#include "base/text.hpp"
#include "plan/make_plan.hpp"

namespace ddl::run {
namespace {

struct Doing {
    const plan::HostFacts& host;

    int operator()(const plan::WriteConfig& wish) const {
        return write_config(wish, host);
    }
    int operator()(const plan::DescribeMachine& wish) const {
        return describe_machine(wish, host);
    }
    int operator()(const plan::WorkForTest& /*wish*/) const {
        return work_for_test(host);
    }
    int operator()(const plan::RayNode& wish) const {
        return run_ray_node(wish, host);
    }
};

}  // namespace

int do_chore(const plan::Chore& chore, const plan::HostFacts& host) {
    return std::visit(Doing{host}, chore);
}

int print(const std::string& text) {
    return std::fputs(text.c_str(), stdout) < 0 || std::fflush(stdout) != 0 ? 1 : 0;
}

int complain(const Error& error) {
    std::fprintf(stderr, "ddlaunch: %s\n", printable(error.message, "\n").c_str());
    return plan::kUsageError;
}

}  // namespace ddl::run
