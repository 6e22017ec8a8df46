// Runs many small trainings, each with one piece of its state left out or spoilt. The argument is the number of seeds.
//
// The first launch leaves each training two steps after its snapshot. The second resumes each, and prints a line of
// JSON that says whether any bit of the named state differs after the repeated steps.
#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <cstdio>
#include <cstdlib>
#include <list>
#include <map>
#include <numeric>
#include <random>
#include <string>
#include <thread>

#include <ddlaunch/training.hpp>

#ifdef PROBE_HAS_CUDA
#include <cuda_runtime.h>
#endif

namespace {

constexpr std::size_t kWidth = 96;
constexpr std::size_t kRows = 16;
constexpr std::array kPieces{"weights", "mean", "variance", "average", "rate", "count", "random"};

struct Case {
    unsigned seed;
    unsigned order;  // selects the order of the sums after the resume; 0 is the order before it
    std::string left_out{};
    std::string spoilt{};

    [[nodiscard]] bool sums_in_bfloat16() const {
        return seed % 2 == 1;
    }
};

// A regression with Adam, a falling rate, and an average of the weights.
struct Program {
    explicit Program(const Case& one) : sums_in_bfloat16(one.sums_in_bfloat16()), random(one.seed + 1) {
        for (const char* name : {"weights", "mean", "variance", "average"}) {
            tensors[name].resize(kWidth);
        }
        std::ranges::generate(tensors["weights"], [this] { return draw(); });
    }

    float draw() {
        return static_cast<float>(random() % 2001) / 1000 - 1;
    }
    [[nodiscard]] float rounded(float sum) const {
        return sums_in_bfloat16 ? std::bit_cast<float>((std::bit_cast<unsigned>(sum) + 0x8000U) & 0xffff0000U) : sum;
    }

    std::vector<float> gradient(unsigned order) {
        std::vector<std::array<float, kWidth>> rows(kRows);
        for (auto& row : rows) {
            std::ranges::generate(row, [this] { return draw(); });
        }
        std::rotate(rows.begin(), rows.begin() + (5 * order) % kRows, rows.end());
        std::vector<float> sums(kWidth);
        for (const auto& row : rows) {
            const float error = std::inner_product(row.begin(), row.end(), tensors["weights"].begin(), -row[0]);
            for (std::size_t index = 0; index < kWidth; ++index) {
                sums[index] = rounded(sums[index] + error * row[index]);
            }
        }
        return sums;
    }

    void step(unsigned order) {
        const std::vector<float> sums = gradient(order);
        const auto steps = static_cast<float>(++count);
        const float size = rate * std::sqrt(1 - std::pow(0.99F, steps)) / (1 - std::pow(0.9F, steps));
        for (std::size_t index = 0; index < kWidth; ++index) {
            float& mean = tensors["mean"][index];
            float& variance = tensors["variance"][index];
            mean = std::lerp(mean, sums[index], 0.1F);
            variance = std::lerp(variance, sums[index] * sums[index], 0.01F);
            tensors["weights"][index] -= size * mean / (std::sqrt(variance) + 1e-8F);
            tensors["average"][index] = std::lerp(tensors["average"][index], tensors["weights"][index], 0.1F);
        }
        rate *= 0.95F;
    }

    void take_piece(const std::string& name, const Program& other) {
        if (tensors.contains(name)) {
            std::ranges::copy(other.tensors.at(name), tensors[name].begin());
        }
        rate = name == "rate" ? other.rate : rate;
        count = name == "count" ? other.count : count;
        random = name == "random" ? other.random : random;
    }
    friend bool operator==(const Program&, const Program&) = default;

    bool sums_in_bfloat16;
    std::minstd_rand random;
    std::map<std::string, std::vector<float>> tensors;
    float rate = 0.01F;
    int count = 0;
};

// The simulated GPU runs no kernels, so the host computes, and the named tensors are copies.
class NamedTensors {
public:
    NamedTensors() {
#ifdef PROBE_HAS_CUDA
        if (cudaMalloc(&memory_, sizeof on_host_) != cudaSuccess) {
            std::abort();
        }
#endif
    }

    std::vector<ddlaunch::NamedState> names(const Program& program, int& reads) {
        std::vector<ddlaunch::NamedState> state;
        for (const auto& [name, values] : program.tensors) {
            state.push_back(ddlaunch::replicated(name, [data = memory_ + kWidth * state.size(), &reads] {
                ++reads;
                return ddlaunch::View(data, {kWidth});
            }));
        }
        return state;
    }
    void set(const Program& program) {
        for (std::size_t index = 0; const auto& [name, values] : program.tensors) {
            copy(memory_ + kWidth * index++, values.data());
        }
    }
    void get(Program& program) const {
        for (std::size_t index = 0; auto& [name, values] : program.tensors) {
            copy(values.data(), memory_ + kWidth * index++);
        }
    }

private:
    static void copy(float* to, const float* from) {
#ifdef PROBE_HAS_CUDA
        if (cudaMemcpy(to, from, kWidth * sizeof(float), cudaMemcpyDefault) != cudaSuccess) {
            std::abort();
        }
#else
        std::copy_n(from, kWidth, to);
#endif
    }

    std::array<float, 4 * kWidth> on_host_{};
    float* memory_ = on_host_.data();
};

Program after_steps(const Case& one, unsigned steps) {
    Program program(one);
    for (unsigned step = 0; step < steps; ++step) {
        program.step(0);
    }
    return program;
}

// One case's training, from its opening on.
struct Run {
    Run(Case which, const std::string& directory)
        : one(std::move(which)),
          training(ddlaunch::World::from_environment(), directory, named_state(), {directory, 1e-6}) {
    }

    std::vector<ddlaunch::NamedState> named_state() {
        tensors.set(program);
        std::vector state = tensors.names(program, reads);
        state.insert(state.end(), {ddlaunch::own("rate", program.rate), ddlaunch::own("count", program.count),
                                   ddlaunch::own("random", program.random)});
        std::erase_if(state, [this](const ddlaunch::NamedState& named) { return named.name == one.left_out; });
        return state;
    }

    Case one;
    Program program{one};
    NamedTensors tensors;
    int reads = 0;
    ddlaunch::Training training;  // its tiny budget allows no second snapshot
};

void train(Run& run) {
    auto& [one, program, tensors, reads, training] = run;
    const unsigned snapshot_step = 3 + one.seed % 7;
    if (training.resumed()) {
        tensors.get(program);
        program.take_piece(one.spoilt, after_steps(one, snapshot_step - 2));
    } else {
        program = after_steps(one, snapshot_step);
        tensors.set(program);
        // NOLINTNEXTLINE(bugprone-infinite-loop): a snapshot calls the functions that count the reads
        for (reads = 0; reads == 0; training.step_done()) {  // the steps do nothing until a snapshot is taken
            std::this_thread::sleep_for(std::chrono::milliseconds(2));
        }
    }
    for (int step = 0; step < 2; ++step) {
        program.step(training.resumed() ? one.order : 0);
        tensors.set(program);
        training.step_done();
    }
    if (training.resumed()) {
        const Program undisturbed = after_steps(one, snapshot_step + 2);
        program.take_piece(one.left_out, undisturbed);
        std::printf(R"({"seed": %u, "order": %u, "left_out": "%s", "spoilt": "%s", "precision": "%s", "differs": %d})"
                    "\n",
                    one.seed, one.order, one.left_out.c_str(), one.spoilt.c_str(),
                    one.sums_in_bfloat16() ? "bfloat16" : "float32", program == undisturbed ? 0 : 1);
    }
}

}  // namespace

int main(int /*argc*/, char** argv) {
    for (unsigned seed = 0; seed < std::stoul(argv[1]); ++seed) {
        std::vector<Case> cases{{seed, 0}, {seed, 1}, {seed, 2}, {seed, 3}, {seed, 4}};
        for (const char* piece : kPieces) {
            cases.insert(cases.end(), {{seed, 0, piece}, {seed, 1, piece}, {seed, 0, "", piece}, {seed, 1, "", piece}});
        }
        std::list<Run> runs;  // all are opened first, since a first snapshot comes a second after the opening
        for (const Case& one : cases) {
            runs.emplace_back(one, "snapshots/" + std::to_string(seed * cases.size() + runs.size()));
        }
        std::ranges::for_each(runs, train);
    }
}
