// Lists the state of libtorch's optimisers as named tensors ("pieces") for a snapshot, with names such as
// NAME.state.PARAMETER.exp_avg and NAME.param_groups.GROUP.lr. Programs include <ddlaunch/libtorch.hpp> instead.
//
// An optimiser creates a parameter's state only at its first gradient, so the state may not exist yet at a resume. A
// load therefore builds the states that the snapshot contains, reusing the optimiser's tensors where they exist, and
// installs them in the optimiser when everything is loaded.
#pragma once

#include <torch/optim/adagrad.h>
#include <torch/optim/adam.h>
#include <torch/optim/adamw.h>
#include <torch/optim/rmsprop.h>
#include <torch/optim/sgd.h>

#include <memory>
#include <stdexcept>
#include <string>
#include <typeinfo>
#include <utility>
#include <vector>

#include <ddlaunch/detail/libtorch_tensor.hpp>
#include <ddlaunch/detail/state_adapters.hpp>

namespace ddlaunch::detail {

struct StateMembers {
    // The tensors of one parameter's state, by name. Only the first is always defined; the others depend on the
    // optimiser's options.
    std::vector<std::pair<const char*, at::Tensor*>> tensors;
    std::int64_t* step = nullptr;
};

inline StateMembers members_of(torch::optim::SGDParamState& state) {
    return {{{"momentum_buffer", &state.momentum_buffer()}}};
}

inline StateMembers members_of(torch::optim::AdagradParamState& state) {
    return {{{"sum", &state.sum()}}, &state.step()};
}

inline StateMembers members_of(torch::optim::RMSpropParamState& state) {
    return {{{"square_avg", &state.square_avg()},
             {"momentum_buffer", &state.momentum_buffer()},
             {"grad_avg", &state.grad_avg()}},
            &state.step()};
}

template <class StateOfAdamOrAdamW>
StateMembers members_of(StateOfAdamOrAdamW& state) {
    return {{{"exp_avg", &state.exp_avg()},
             {"exp_avg_sq", &state.exp_avg_sq()},
             {"max_exp_avg_sq", &state.max_exp_avg_sq()}},
            &state.step()};
}

inline void list_members(const std::string& prefix, const StateMembers& members, PieceList& pieces) {
    const auto add = [&pieces](StatePiece piece) {
        piece.is_made_on_load = true;
        pieces.add(std::move(piece));
    };
    for (const auto& [name, tensor] : members.tensors) {
        if (tensor->defined()) {
            add(piece_of_tensor(prefix + name, *tensor, pieces));
        }
    }
    if (members.step != nullptr) {
        add(piece_of<std::int64_t>(prefix + "step", members.step, {}));
    }
}

template <class State>
void list_state_to_load(const std::string& prefix, const at::Tensor& parameter, torch::optim::Optimizer& optimizer,
                        PieceList& pieces) {
    void* const key = parameter.unsafeGetTensorImpl();
    const auto state = std::make_shared<State>();
    if (const auto present = optimizer.state().find(key); present != optimizer.state().end()) {
        *state = static_cast<State&>(*present->second);
    }
    const StateMembers members = members_of(*state);
    if (!pieces.is_in_snapshot(prefix + members.tensors.front().first)) {
        pieces.after_load([&optimizer, key] { optimizer.state().erase(key); });
        return;
    }
    for (const auto& [name, tensor] : members.tensors) {
        if (!tensor->defined() && pieces.is_in_snapshot(prefix + name)) {
            *tensor = at::empty_like(parameter);
        }
    }
    list_members(prefix, members, pieces);
    pieces.after_load([&optimizer, key, state] { optimizer.state()[key] = std::make_unique<State>(*state); });
}

template <class State>
void list_states_as(const std::string& name, torch::optim::Optimizer& optimizer, PieceList& pieces) {
    std::size_t index = 0;
    for (const auto& group : optimizer.param_groups()) {
        for (const at::Tensor& parameter : group.params()) {
            const std::string prefix = name + ".state." + std::to_string(index++) + ".";
            const auto present = optimizer.state().find(parameter.unsafeGetTensorImpl());
            if (pieces.is_loading()) {
                list_state_to_load<State>(prefix, parameter, optimizer, pieces);
            } else if (present != optimizer.state().end()) {
                list_members(prefix, members_of(static_cast<State&>(*present->second)), pieces);
            }
        }
    }
}

// Lists the optimiser's state for each parameter. Throws unless the optimiser has exactly one of the supported types. A
// subclass is refused too, because it may have more state that would be lost.
inline void list_parameter_states(const std::string& name, torch::optim::Optimizer& optimizer, PieceList& pieces) {
    namespace optim = torch::optim;
    const std::type_info& type = typeid(optimizer);
    if (type == typeid(optim::SGD)) {
        list_states_as<optim::SGDParamState>(name, optimizer, pieces);
    } else if (type == typeid(optim::Adam)) {
        list_states_as<optim::AdamParamState>(name, optimizer, pieces);
    } else if (type == typeid(optim::AdamW)) {
        list_states_as<optim::AdamWParamState>(name, optimizer, pieces);
    } else if (type == typeid(optim::RMSprop)) {
        list_states_as<optim::RMSpropParamState>(name, optimizer, pieces);
    } else if (type == typeid(optim::Adagrad)) {
        list_states_as<optim::AdagradParamState>(name, optimizer, pieces);
    } else {
        throw std::invalid_argument("training: `" + name + "` is a " + c10::demangle(type.name()) +
                                    ", but only SGD, Adam, AdamW, RMSprop and Adagrad can be saved; name its tensors "
                                    "one by one");
    }
}

inline void list_learning_rates(const std::string& name, torch::optim::Optimizer& optimizer, PieceList& pieces) {
    std::size_t index = 0;
    for (auto& group : optimizer.param_groups()) {
        const auto rate = std::make_shared<double>(group.options().get_lr());
        StatePiece piece = piece_of<double>(name + ".param_groups." + std::to_string(index++) + ".lr", rate.get(), {});
        piece.copy = rate;
        pieces.add(std::move(piece));
        pieces.after_load([&group, rate] { group.options().set_lr(*rate); });
    }
    pieces.add_setting(name + ".defaults.lr", optimizer.defaults().get_lr(),
                       "but the optimiser keeps the snapshot's learning rate; to change it, set it in param_groups() "
                       "after the Training is made");
}

}  // namespace ddlaunch::detail
