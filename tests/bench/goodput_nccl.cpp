// The C++ program of goodput.py: what goodput_scripts/training.py does, with NCCL and with its state on the GPU.
//
//   goodput_nccl snapshots|checkpoints STEP_SECONDS TIMEOUT_SECONDS START_SECONDS STATE_BYTES OWN_BYTES GRADIENT_BYTES
#include <unistd.h>

#include <array>
#include <chrono>
#include <ddlaunch/training.hpp>
#include <filesystem>
#include <fstream>
#include <future>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "device_buffer.hpp"

namespace {

using ddlaunch::nccl::check_cuda;

struct Settings {
    std::chrono::duration<double> step{};
    std::chrono::seconds timeout{};
    std::chrono::seconds start_timeout{};
    std::size_t state_floats = 0;
    std::size_t own_floats = 0;
    std::size_t gradient_floats = 0;
};

std::string host_name() {
    std::array<char, 256> name{};
    ::gethostname(name.data(), name.size() - 1);
    return name.data();
}

void note(const char* file, int rank, const std::string& words) {
    const std::chrono::duration<double> now = std::chrono::steady_clock::now().time_since_epoch();
    std::ofstream(file, std::ios::app) << std::fixed << now.count() << ' ' << rank << ' ' << host_name() << ' '
                                       << ::getpid() << ' ' << words << '\n';
}

void copy_floats(float* to, const float* from, std::size_t count, cudaMemcpyKind kind) {
    check_cuda(cudaMemcpy(to, from, count * sizeof(float), kind), "cudaMemcpy");
}

ddlaunch::nccl::Communicator connect(const ddlaunch::World& world, std::chrono::seconds timeout) {
    ddlaunch::nccl::Options options;
    options.timeout = timeout;
    return ddlaunch::nccl::make_communicator(world, options);
}

// The first and the last value of the state count the steps, so a wrong resume shows in the log.
class Model {
public:
    Model(const ddlaunch::World& world, const Settings& settings)
        : settings_(settings), comm_(connect(world, settings.start_timeout)) {
        for (DeviceBuffer* const buffer : {&state_, &gradients_}) {
            check_cuda(cudaMemset(buffer->data(), 0, buffer->size() * sizeof(float)), "cudaMemset");
        }
        note("phases", comm_.rank(), "connected");
    }

    [[nodiscard]] DeviceBuffer& state() {
        return state_;
    }

    void compute_gradients() {
        if (char sample = 0; !std::ifstream(host_name() + ".data").get(sample)) {
            throw std::runtime_error("cannot read the data");
        }
        std::this_thread::sleep_for(settings_.step);
        comm_.call("all-reduce", [this](ncclComm_t handle) {
            return ncclAllReduce(gradients_.data(), gradients_.data(), gradients_.size(), ncclFloat, ncclSum, handle,
                                 stream_.get());
        });
        comm_.wait(stream_.get(), std::exchange(next_timeout_, settings_.timeout));
    }

    void update(std::uint64_t step) {
        bool is_right = true;
        for (float* const counter : {state_.data(), state_.data() + state_.size() - 1}) {
            float count = 0;
            copy_floats(&count, counter, 1, cudaMemcpyDeviceToHost);
            ++count;
            copy_floats(counter, &count, 1, cudaMemcpyHostToDevice);
            is_right = is_right && static_cast<std::uint64_t>(count) == step;
        }
        note("steps", comm_.rank(), std::to_string(step) + (is_right ? " 1" : " 0"));
    }

private:
    Settings settings_;
    std::chrono::seconds next_timeout_ = settings_.start_timeout;
    ddlaunch::nccl::Communicator comm_;  // comes before the buffers, because it selects the device
    DeviceBuffer state_{settings_.state_floats};
    DeviceBuffer gradients_{settings_.gradient_floats};
    DeviceStream stream_;
};

// Saves wait only for the copy to the host. A thread writes the file, whose name is the step.
class OwnCheckpoints {
public:
    explicit OwnCheckpoints(DeviceBuffer& state) : state_(state), staged_(state.size()) {
    }

    // Returns the step, or 0 if there is no checkpoint.
    std::uint64_t load_newest() {
        const std::set<std::uint64_t> steps = saved_steps();
        if (steps.empty()) {
            return 0;
        }
        if (!std::ifstream(path_of(*steps.rbegin())).read(bytes(), byte_count())) {
            throw std::runtime_error("cannot read the checkpoint");
        }
        state_.fill_from(staged_);
        return *steps.rbegin();
    }

    void save(std::uint64_t step) {
        if (writing_.valid()) {
            writing_.get();
        }
        copy_floats(staged_.data(), state_.data(), staged_.size(), cudaMemcpyDeviceToHost);
        writing_ = std::async(std::launch::async, [this, step] { write(step); });
    }

private:
    static std::string path_of(std::uint64_t step) {
        return "shared/" + std::to_string(step);
    }

    static std::set<std::uint64_t> saved_steps() {
        std::set<std::uint64_t> steps;
        for (const auto& file : std::filesystem::directory_iterator("shared")) {
            if (!file.path().has_extension()) {
                steps.insert(std::stoull(file.path().filename()));
            }
        }
        return steps;
    }

    void write(std::uint64_t step) {
        const std::set<std::uint64_t> older = saved_steps();
        const std::string draft = path_of(step) + ".draft";
        if (!std::ofstream(draft).write(bytes(), byte_count()).flush()) {
            throw std::runtime_error("cannot write the checkpoint");
        }
        std::filesystem::rename(draft, path_of(step));
        if (older.size() > 1) {
            std::filesystem::remove(path_of(*older.begin()));
        }
    }

    char* bytes() {
        return reinterpret_cast<char*>(staged_.data());
    }
    [[nodiscard]] std::streamsize byte_count() const {
        return static_cast<std::streamsize>(staged_.size() * sizeof(float));
    }

    DeviceBuffer& state_;
    std::vector<float> staged_;
    std::future<void> writing_;
};

// Each line of the file has a first step, and the steps between two saves from there on.
bool is_save_due(std::uint64_t step) {
    std::ifstream lines("save_steps");
    bool is_due = false;
    for (std::uint64_t first = 0, every = 0; lines >> first >> every && first <= step;) {
        is_due = step % every == 0;
    }
    return is_due;
}

[[noreturn]] void train_with_checkpoints(const ddlaunch::World& world, Model& model) {
    OwnCheckpoints checkpoints(model.state());
    for (std::uint64_t step = checkpoints.load_newest() + 1;; ++step) {
        model.compute_gradients();
        model.update(step);
        if (world.rank == 0 && is_save_due(step)) {
            checkpoints.save(step);
        }
    }
}

[[noreturn]] void train_with_snapshots(const ddlaunch::World& world, Model& model, std::size_t own_floats) {
    float* const floats = model.state().data();
    const std::vector state{
        ddlaunch::own("buffers", ddlaunch::View(floats, {own_floats})),
        ddlaunch::replicated("weights", ddlaunch::View(floats + own_floats, {model.state().size() - own_floats}))};
    for (ddlaunch::Training training(world, "shared/snapshots", state, {.overlap = true});; training.step_done()) {
        model.compute_gradients();
        training.wait_copied();
        model.update(training.step() + 1);
    }
}

}  // namespace

// NOLINTNEXTLINE(bugprone-exception-escape): the launchers are to see a program that crashes
int main(int argc, char** argv) {
    const std::vector<std::string> arguments(argv, argv + argc);
    const Settings settings{.step = std::chrono::duration<double>(std::stod(arguments.at(2))),
                            .timeout = std::chrono::seconds(std::stoi(arguments.at(3))),
                            .start_timeout = std::chrono::seconds(std::stoi(arguments.at(4))),
                            .state_floats = std::stoull(arguments.at(5)) / sizeof(float),
                            .own_floats = std::stoull(arguments.at(6)) / sizeof(float),
                            .gradient_floats = std::stoull(arguments.at(7)) / sizeof(float)};
    const auto world = ddlaunch::World::from_environment();
    Model model(world, settings);
    if (arguments.at(1) == "snapshots") {
        train_with_snapshots(world, model, settings.own_floats);
    }
    train_with_checkpoints(world, model);
}
