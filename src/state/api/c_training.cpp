// Implements ddlaunch/detail/training.h. Each C function forwards to OpenTraining, and converts exceptions into status
// codes.
#include <algorithm>
#include <array>
#include <stdexcept>

#include "base/text.hpp"
#include "ddlaunch/detail/training.h"
#include "state/api/c_handles.hpp"
#include "state/format/checksum.hpp"
#include "worker/agent_notes.hpp"

namespace {

namespace c = ddl::worker::c;
using ddl::state::Lifecycle;
using ddl::state::ProgramFacts;
using ddl::state::TrainingLead;
using ddl::state::TrainingStart;
using ddl::state::TrainingTracker;

// Adds a part of the opening state, which is given as NAME=TEXT.
void add_trait(ddl::state::OpenTraining& training, const std::string& value) {
    using ddl::state::OpeningState;
    constexpr std::array<std::pair<std::string_view, std::uint64_t OpeningState::*>, 8> kDigests{
        {{"shapes", &OpeningState::shapes},
         {"optimizer", &OpeningState::optimizer},
         {"groups", &OpeningState::groups},
         {"data", &OpeningState::data},
         {"seed", &OpeningState::weights_seed},
         {"weights", &OpeningState::weights},
         {"numbers", &OpeningState::numbers},
         {"writes", &OpeningState::writes}}};
    ProgramFacts& program = training.program();
    const std::string name = value.substr(0, value.find('='));
    const std::string text = value.substr(std::min(name.size() + 1, value.size()));
    const auto* const digest = std::ranges::find(kDigests, name, [](const auto& one) { return one.first; });
    if (name == "directory") {
        program.folder_name = text;
    } else if (name == "length") {
        program.opening.length = static_cast<std::uint64_t>(ddl::parse_integer(text).value_or(0));
    } else if (digest != kDigests.end()) {
        program.opening.*digest->second = ddl::state::checksum_of(value);
    } else {
        throw std::invalid_argument("snapshots: unknown trait " + name);
    }
    if (name == "groups" && training.chosen() != nullptr) {
        training.chosen()->on_groups(program.opening.groups);
    }
}

void add_fact(ddl::state::OpenTraining& training, ddl_training_fact fact, const std::string& value) {
    ProgramFacts& program = training.program();
    TrainingLead* const lead = training.lead();
    switch (fact) {
        case DDL_FACT_ARGUMENT:
            program.arguments.push_back(value);
            break;
        case DDL_FACT_MODEL:
            program.model = value;
            program.is_byte_interface = false;
            break;
        case DDL_FACT_TRAIT:
            add_trait(training, value);
            break;
        case DDL_FACT_MODULE:
            program.files.push_back({value.substr(value.find('=') + 1), value.substr(0, value.find('='))});
            if (lead != nullptr) {
                training.chosen()->launched().on_module(program.files.back().path);
                lead->on_module(program.files.back());
            }
            break;
        case DDL_FACT_READ_AFTER_SAVE:
            program.read_after_save.insert(ddl::state::path_in_record(value));
            break;
        case DDL_FACT_SETTINGS:
            program.files.push_back({value});
            break;
        case DDL_FACT_OUTPUT:
            program.outputs.insert(value);
            if (lead != nullptr) {
                training.chosen()->launched().on_outputs({value});
                lead->tracker().on_output(ddl::state::path_in_record(value));
            }
            break;
        case DDL_FACT_CHECKPOINT:
            program.checkpoint = value;
            program.has_loaded_checkpoint = true;
            break;
        case DDL_FACT_LEGACY_IDENTITY:
            program.legacy_identities.push_back(value);
            break;
        case DDL_FACT_CONTINUES_RESUMABLE:
            program.continues_resumable = true;
            break;
        case DDL_FACT_VARIABLE:
            program.variables.insert(value);
            if (lead != nullptr) {
                lead->tracker().on_variable(value);
            }
            break;
        case DDL_FACT_SEED:
            program.seed = ddl::state::parse_process_seed(value);
            break;
        case DDL_FACT_REMARKS:
            if (lead != nullptr) {
                lead->set_remarks(value);
            }
            break;
    }
    if (lead != nullptr) {
        lead->save();
    }
}

ddl_training_choice choice_for_c(TrainingStart* start) {
    TrainingLead* const lead = start != nullptr ? start->lead() : nullptr;
    const int is_finished = start != nullptr && start->is_finished() ? 1 : 0;
    if (lead == nullptr) {
        return {is_finished, 1, 0, 0, 0, ""};
    }
    const TrainingTracker& tracker = lead->tracker();
    return {is_finished,
            tracker.is_new() ? 1 : 0,
            tracker.is_of_release_0_3() ? 1 : 0,
            tracker.is_directory_used_by_others() ? 1 : 0,
            tracker.goes_back() ? 1 : 0,
            tracker.record().remarks.c_str()};
}

}  // namespace

extern "C" {

ddl_status ddl_snapshots_describe(ddl_snapshots* snapshots, ddl_training_fact fact, const char* value) {
    return c::status_of(snapshots, [&] {
        c::need(value, "value");
        add_fact(*snapshots->training, fact, value);
    });
}

ddl_status ddl_snapshots_choose(ddl_snapshots* snapshots, ddl_training_choice* choice, int64_t timeout_ms) {
    return c::status_of(snapshots, [&] {
        c::need(choice, "choice");
        *choice = choice_for_c(snapshots->training->choose(c::limit(timeout_ms)));
    });
}

ddl_status ddl_lifecycle_start(ddl_snapshots* snapshots, int is_last_snapshot, int64_t checkpoint_lead,
                               ddl_lifecycle_order* order) {
    return c::status_of(snapshots, [&] {
        c::need(order, "order");
        const Lifecycle::Start start = snapshots->training->start({is_last_snapshot != 0, checkpoint_lead});
        *order = {start.loads, start.is_finished, start.is_checked, start.takes_snapshot, start.allows_new_state};
    });
}

int ddl_lifecycle_wants_last_snapshot(ddl_snapshots* snapshots) {
    return snapshots != nullptr && snapshots->training->lifecycle().wants_last_snapshot() ? 1 : 0;
}

void ddl_lifecycle_leave(ddl_snapshots* snapshots) {
    c::status_of(snapshots, [&] { snapshots->training->leave(); });
}

int ddl_lifecycle_repeats_stop(ddl_snapshots* snapshots) {
    TrainingLead* const lead = snapshots != nullptr ? snapshots->training->lead() : nullptr;
    return lead != nullptr && lead->tracker().record().profile.was_left ? 1 : 0;
}

ddl_status ddl_snapshots_expect_sums(ddl_snapshots* snapshots, ddl_snapshot_part part, const ddl_expected_sum* sums,
                                     size_t count) {
    const auto which = part == DDL_REPLICATED ? ddlaunch::SnapshotPart::kReplicated : ddlaunch::SnapshotPart::kOwn;
    return c::status_of(snapshots, [&] {
        for (std::size_t index = 0; index < count; ++index) {
            c::need(sums, "sums");
            const ddl_expected_sum& sum = sums[index];
            snapshots->training->engine().expect_sum(which, {sum.offset, sum.size, sum.sum});
        }
    });
}

void ddl_snapshots_delay_stop(ddl_snapshots* snapshots) {
    c::status_of(snapshots, [&] { snapshots->training->lifecycle().delay_stop(); });
}

ddl_status ddl_snapshots_allow_stop(ddl_snapshots* snapshots) {
    return c::status_of(snapshots, [&] { snapshots->training->allow_stop(); });
}

void ddl_snapshots_add_check_time(ddl_snapshots* snapshots, int64_t nanoseconds) {
    c::status_of(snapshots,
                 [&] { snapshots->training->engine().add_check_time(std::chrono::nanoseconds(nanoseconds)); });
}

void ddl_snapshots_exclude_wait(ddl_snapshots* snapshots, int64_t nanoseconds) {
    c::status_of(snapshots, [&] { snapshots->training->engine().exclude_wait(std::chrono::nanoseconds(nanoseconds)); });
}

void ddl_tell_user(int is_warning, const char* line) {
    c::status_of(
        line, [&] { ddl::worker::tell_user(is_warning != 0 ? ddl::LogLevel::kWarning : ddl::LogLevel::kInfo, line); });
}

}  // extern "C"
