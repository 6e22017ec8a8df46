// Lets a ddlaunch::Training save and restore libtorch's modules, optimisers, schedulers, generators and tensors.
//
//   const std::vector state{ddlaunch::replicated("model", model), ddlaunch::replicated("optimizer", optimizer),
//                           ddlaunch::own("random", at::globalContext().defaultGenerator(device))};
//
// Header only, for libtorch 2.16. Tensors are loaded in place, so move a module to its device before you create the
// Training. The Training's constructor throws std::invalid_argument for an object that cannot be saved, such as a
// sparse tensor or LBFGS. Each device has its own default generator. For a data loader, see LoaderSampler in
// sampler.hpp.
//
// SGD, Adam, AdamW, RMSprop and Adagrad get back their parameters' states and their learning rates. Their other options
// stay as the program sets them. Other optimisers are refused.
#pragma once

#include <torch/nn/module.h>
#include <torch/optim/schedulers/lr_scheduler.h>

#include <memory>
#include <mutex>
#include <string>
#include <type_traits>

#include <ddlaunch/detail/libtorch_optimizer.hpp>
#include <ddlaunch/detail/libtorch_tensor.hpp>
#include <ddlaunch/training.hpp>

namespace ddlaunch::detail {

template <class Base, class Type>
using IfDerived = std::enable_if_t<std::is_base_of_v<Base, Type>>;

// Saves a tensor. A tensor variable is held by reference, so after an assignment such as `weights = weights - update`
// the next snapshot sees the new tensor.
template <>
struct StateAdapter<at::Tensor> {
    static constexpr Holding kHolding = Holding::kCopyOfTemporary;

    static void list(const std::string& name, const at::Tensor& tensor, PieceList& pieces) {
        pieces.add(piece_of_tensor(name, tensor, pieces));
    }
};

// Saves a module's parameters and buffers. Each rank gets its own buffers back on a resume, because batch norm's
// statistics differ between ranks. A rank that was added after the snapshot gets the buffers of rank 0.
template <class Module>
struct StateAdapter<Module, IfDerived<torch::nn::Module, Module>> {
    static constexpr Holding kHolding = Holding::kReference;

    static void list(const std::string& name, const torch::nn::Module& module, PieceList& pieces) {
        for (const auto& parameter : module.named_parameters()) {
            list_pieces(name + "." + parameter.key(), parameter.value(), pieces);
        }
        for (const auto& buffer : module.named_buffers()) {
            StatePiece piece = piece_of_tensor(name + "." + buffer.key(), buffer.value(), pieces);
            piece.is_module_buffer = true;
            pieces.add(std::move(piece));
        }
    }
};

// Saves the module behind a module holder, such as torch::nn::Linear, or behind a std::shared_ptr.
template <class Holder>
struct StateAdapter<Holder,
                    IfDerived<torch::nn::Module, std::remove_pointer_t<decltype(std::declval<Holder&>().get())>>> {
    static constexpr Holding kHolding =
        std::is_copy_constructible_v<Holder> ? Holding::kCopyOfTemporary : Holding::kReference;

    static void list(const std::string& name, Holder& holder, PieceList& pieces) {
        StateAdapter<torch::nn::Module>::list(name, *holder, pieces);
    }
};

template <class Optimizer>
struct StateAdapter<Optimizer, IfDerived<torch::optim::Optimizer, Optimizer>> {
    static constexpr Holding kHolding = Holding::kReference;

    static void list(const std::string& name, torch::optim::Optimizer& optimizer, PieceList& pieces) {
        list_parameter_states(name, optimizer, pieces);
        list_learning_rates(name, optimizer, pieces);
    }
};

// Saves only the step count of a learning rate scheduler. If your own scheduler has more state, add each of those
// members to the Training's state separately.
template <class Scheduler>
struct StateAdapter<Scheduler, IfDerived<torch::optim::LRScheduler, Scheduler>> {
    static constexpr Holding kHolding = Holding::kReference;

    static void list(const std::string& name, torch::optim::LRScheduler& scheduler, PieceList& pieces) {
        struct Subclass : torch::optim::LRScheduler {
            using LRScheduler::step_count_;  // this member is protected, so only a subclass can name it
        };
        list_pieces(name + ".step_count", scheduler.*&Subclass::step_count_, pieces);
    }
};

template <>
struct StateAdapter<at::Generator> {
    static constexpr Holding kHolding = Holding::kCopy;

    static void list(const std::string& name, at::Generator& generator, PieceList& pieces) {
        const std::lock_guard lock(generator.mutex());
        const auto state = std::make_shared<at::Tensor>(generator.get_state());
        StatePiece piece = piece_of_tensor(name, *state, pieces);
        piece.copy = state;
        pieces.add(std::move(piece));
        pieces.after_load([&generator, state] {
            const std::lock_guard later_lock(generator.mutex());
            generator.set_state(*state);
        });
        pieces.seed_on_new_rank([&generator](std::uint64_t unique) {
            const std::lock_guard later_lock(generator.mutex());
            generator.set_current_seed(generator.current_seed() ^ unique);
        });
    }
};

}  // namespace ddlaunch::detail
