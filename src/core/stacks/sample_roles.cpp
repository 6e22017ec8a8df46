#include "core/stacks/sample_roles.hpp"

#include <algorithm>
#include <cctype>
#include <optional>
#include <string>

#include "base/text.hpp"
#include "core/stacks/waits.hpp"

namespace ddl::core {
namespace {

bool is_among(std::string_view word, std::initializer_list<std::string_view> words) {
    return std::ranges::count(words, word) > 0;
}

bool has_any_part(std::string_view text, std::initializer_list<std::string_view> parts) {
    return std::ranges::any_of(parts,
                               [text](std::string_view part) { return text.find(part) != std::string_view::npos; });
}

bool is_of_data_loader(const wire::Frame& frame) {
    return starts_with_any(frame.module, {"torch.utils.data.dataloader", "torchdata.", "nvidia.dali.", "webdataset.",
                                          "datasets.iterable_dataset", "ray.data."});
}

bool is_of_pipeline(const wire::Frame& frame) {
    return (frame.module == "torch.distributed.distributed_c10d" && has_any_part(frame.function, {"send", "recv"})) ||
           has_any_part(frame.module, {"torch.distributed.pipelin", "deepspeed.runtime.pipe", "p2p_communication"}) ||
           is_among(frame.function, {"MPI_Send", "MPI_Recv", "PMPI_Send", "PMPI_Recv"});
}

bool is_of_library_off_step(const wire::Frame& frame) {
    return starts_with_any(frame.module,
                           {"torch.serialization", "torch.distributed.checkpoint", "safetensors",
                            "torch._dynamo.convert_frame", "torch._inductor.compile_fx", "ddlaunch._snapshots"}) ||
           frame.module.ends_with(".evaluation_loop");
}

// Returns a name such as "saveModel" or "save_model" as "save model".
std::string words_of_name(std::string_view name) {
    std::string words;
    unsigned char previous = 0;
    for (const unsigned char letter : name) {
        words += std::isupper(letter) != 0 && std::islower(previous) != 0 ? " " : "";
        words += std::isalpha(letter) != 0 ? static_cast<char>(std::tolower(letter)) : ' ';
        previous = letter;
    }
    return words;
}

// The first known word decides, so "save_training_state" is a save, and "train_and_evaluate" is not.
std::optional<SampleRole> role_of_name(std::string_view name) {
    const std::string words = words_of_name(name);
    for (const std::string_view word : split(words, ' ')) {
        if (is_among(word, {"train", "training"})) {
            return SampleRole::kStep;
        }
        if (starts_with_any(word, {"eval", "validat", "warm"}) ||
            is_among(word, {"val", "valid", "test", "save", "saving", "ckpt", "snapshot"})) {
            return SampleRole::kOffStep;
        }
    }
    return std::nullopt;
}

}  // namespace

// The word "checkpoint" counts only for sections, because functions of that name also recompute activations.
SampleRole role_of_section(std::string_view name) {
    const std::string words = words_of_name(name);
    return has_any_part(words, {"recv", "receive"}) ? SampleRole::kPipeline
           : has_any_part(words, {"checkpoint"})    ? SampleRole::kOffStep
                                                    : role_of_name(name).value_or(SampleRole::kStep);
}

// The innermost frame that has a role decides, so a training that a function test_all() has started is still a
// training. The frames inside a data loader do not count.
SampleRole role_of(const wire::Frames& frames) {
    if (std::ranges::any_of(frames, is_of_pipeline)) {
        return SampleRole::kPipeline;
    }
    const auto outside_loader = std::find_if(frames.rbegin(), frames.rend(), is_of_data_loader).base();
    bool calls_model = false;
    for (auto frame = outside_loader; frame != frames.end(); ++frame) {
        const std::string_view function = bare_function(*frame);
        const std::optional<SampleRole> named = role_of_name(function);
        // The decorators torch.no_grad() and torch.inference_mode() run a function in decorate_context(). Newer
        // releases of PyTorch name that frame after the decorator.
        if (named == SampleRole::kOffStep || is_of_library_off_step(*frame) ||
            (calls_model &&
             (function == "decorate_context" || function == "no_grad" || function == "inference_mode"))) {
            return SampleRole::kOffStep;
        }
        if (named == SampleRole::kStep) {
            break;
        }
        calls_model = calls_model || function == "_call_impl";
    }
    return outside_loader == frames.begin() ? SampleRole::kStep : SampleRole::kLoader;
}

// The calls are those of PyTorch's handles and of mpi4py, whose methods begin with a small or a capital letter.
WaitingLines waiting_lines(std::string_view source) {
    WaitingLines found;
    std::int64_t number = 0;
    for (const std::string_view line : split(source, '\n')) {
        const std::string_view code = line.substr(0, line.find('#'));
        found.serve_pipeline |= has_any_part(code, {"isend(", "irecv(", "P2POp(", ".Recv(", ".Irecv("});
        ++number;
        if (has_any_part(code, {".wait()", ".Wait()", ".Recv(", ".Barrier(", ".barrier(", "llreduce(", "llgather(",
                                ".Bcast(", ".bcast("})) {
            found.lines.insert(number);
        }
    }
    return found;
}

}  // namespace ddl::core
