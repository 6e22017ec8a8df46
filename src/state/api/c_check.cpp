// Implements ddlaunch/detail/check.h. Each C function forwards to the training's ResumeCheck, which compares the steps
// after a resume with the original run, and converts exceptions into status codes.
#include <algorithm>

#include "ddlaunch/detail/check.h"
#include "state/api/c_handles.hpp"

namespace c = ddl::worker::c;
using ddl::state::CheckedTensor;
using ddl::state::SamplePoint;
using ddl::state::SetupPart;

extern "C" {

ddl_status ddl_check_set_tensors(ddl_snapshots* snapshots, const ddl_checked_tensor* tensors, size_t count) {
    return c::status_of(snapshots, [&] {
        snapshots->checked.clear();
        for (const ddl_checked_tensor& tensor : std::span(tensors, count)) {
            snapshots->checked.push_back({{tensor.object, tensor.name, tensor.type}, {}});
        }
    });
}

int ddl_check_wants(ddl_snapshots* snapshots, ddl_check_point point) {
    return snapshots != nullptr && snapshots->training->check().wants(static_cast<SamplePoint>(point)) ? 1 : 0;
}

ddl_status ddl_check_reach(ddl_snapshots* snapshots, ddl_check_point point, const uint64_t* addresses,
                           const uint64_t* bytes) {
    return c::status_of(snapshots, [&] {
        const std::span tensors(snapshots->checked.data(), addresses != nullptr ? snapshots->checked.size() : 0);
        for (std::size_t index = 0; index < tensors.size(); ++index) {
            // NOLINTNEXTLINE(performance-no-int-to-ptr): Python has addresses as numbers
            tensors[index].bytes = {reinterpret_cast<const char*>(addresses[index]), bytes[index]};
        }
        snapshots->training->reach(static_cast<SamplePoint>(point), tensors);
    });
}

ddl_status ddl_check_observe(ddl_snapshots* snapshots, const char* name, const char* type, const void* data,
                             size_t bytes) {
    return c::status_of(snapshots, [&] {
        const CheckedTensor value{{"", name, type}, {static_cast<const char*>(data), bytes}};
        snapshots->training->check().observe({&value, 1});
    });
}

void ddl_check_doubt(ddl_snapshots* snapshots, const char* clause) {
    c::status_of(snapshots, [&] { snapshots->training->check().add_doubt(clause); });
}

void ddl_check_loss(ddl_snapshots* snapshots, const char* clause) {
    c::status_of(snapshots, [&] { snapshots->training->check().add_loss(clause); });
}

void ddl_check_suggest_cause(ddl_snapshots* snapshots, const char* clause) {
    c::status_of(snapshots, [&] { snapshots->training->check().suggest_cause(clause); });
}

ddl_status ddl_check_conclude(ddl_snapshots* snapshots) {
    return c::status_of(snapshots, [&] { snapshots->training->conclude_check(); });
}

void ddl_check_describe(ddl_snapshots* snapshots, int is_library, const char* name, const char* content) {
    const auto entries = static_cast<std::uint64_t>(std::ranges::count(std::string_view(content), '/'));
    const auto item = is_library != 0 ? setup_item(SetupPart::kLibraries, name, content)  //
                                      : ddl::state::data_item(name, entries, content);
    c::status_of(snapshots, [&] { snapshots->training->check().notes().describe(item); });
}

void ddl_check_own_checkpoint(ddl_snapshots* snapshots, uint64_t step) {
    c::status_of(snapshots, [&] { snapshots->training->set_checkpoint_step(step); });
}

int ddl_check_step(ddl_snapshots* snapshots, uint64_t step) {
    bool wants_look = false;
    c::status_of(snapshots, [&] {
        snapshots->training->guard().on_step_done(step);
        wants_look = snapshots->training->on_step_done(step);
    });
    return wants_look ? 1 : 0;
}

void ddl_check_loop(ddl_snapshots* snapshots, int has_own_position, int may_count_from_zero) {
    c::status_of(snapshots, [&] {
        snapshots->training->check().notes().set_own_position(has_own_position != 0);
        snapshots->training->guard().set_step_unread(may_count_from_zero != 0);
    });
}

ddl_status ddl_check_loop_end(ddl_snapshots* snapshots, uint64_t step, uint64_t steps_into_epoch,
                              int has_restarted_counter) {
    return c::status_of(snapshots, [&] {
        snapshots->training->guard().on_loop_end(step, steps_into_epoch, has_restarted_counter != 0);
    });
}

ddl_status ddl_check_step_after_finish(ddl_snapshots* snapshots) {
    return c::status_of(snapshots, [&] { snapshots->training->on_step(); });
}

ddl_status ddl_check_wrong_position(ddl_snapshots* snapshots, const char* what, const char* remedy) {
    return c::status_of(snapshots,
                        [&] { snapshots->training->guard().on_wrong_position({.what = what, .remedy = remedy}); });
}

ddl_status ddl_weights_read(ddl_snapshots* snapshots, ddl_weights_occasion occasion, const ddl_watched_tensor* tensors,
                            size_t count, int is_comparable) {
    return c::status_of(snapshots, [&] {
        std::vector<ddl::state::WatchedTensor> watched;
        for (const ddl_watched_tensor& one : std::span(tensors, count)) {
            const auto cause = static_cast<ddl::state::DriftCause>(one.cause);
            watched.push_back(
                {{one.name, one.type, one.piece, one.is_weight != 0, one.source, cause, one.is_stored_once != 0},
                 {static_cast<const char*>(one.data), one.bytes},
                 one.device_sum});
        }
        if (ddl::state::WeightWatch* const weights = snapshots->training->weights()) {
            weights->read(static_cast<ddl::state::WeightOccasion>(occasion), watched, is_comparable != 0);
        }
    });
}

int ddl_weights_holds(ddl_snapshots* snapshots, ddl_weights_fact fact) {
    if (snapshots == nullptr || snapshots->training->weights() == nullptr) {
        return 0;
    }
    ddl::state::OpenTraining& training = *snapshots->training;
    const std::array facts{training.weights()->are_apart(), training.must_repeat_snapshot(),
                           training.has_found_last_finite()};
    return facts[fact] ? 1 : 0;
}

}  // extern "C"
