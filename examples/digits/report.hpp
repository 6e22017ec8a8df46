// What rank 0 prints, and the file of --loss-log.
#pragma once

#include <cinttypes>
#include <cstdio>
#include <ddlaunch/worker.hpp>
#include <memory>
#include <stdexcept>

#include "checksum.hpp"
#include "model.hpp"
#include "options.hpp"

namespace digits {

// Only rank 0 reports. On the other ranks, all calls do nothing.
class Report {
public:
    // Keeps the log open for writing, so that ddlaunch treats it as output. Otherwise ddlaunch would take it for a
    // settings file, and the next launch would not resume because the file has changed.
    Report(const Options& options, const ddlaunch::World& world) : options_(options), world_(world) {
        if (world.rank == 0 && !options.loss_log.empty()) {
            log_.reset(std::fopen(options.loss_log.c_str(), "a"));
            check_log(log_ != nullptr);
        }
    }

    void resume(std::uint64_t step, std::uint64_t epochs) const {
        if (world_.rank == 0) {
            std::printf("resumed from step %" PRIu64 ", going on after epoch %" PRIu64 " with %d ranks\n", step, epochs,
                        world_.world_size);
            std::fflush(stdout);
        }
    }

    void epoch(std::uint64_t number, double loss) const {
        if (world_.rank == 0) {
            std::printf("epoch %" PRIu64 "/%d loss=%.6f\n", number, options_.epochs, loss);
            std::fflush(stdout);
        }
        if (log_) {
            check_log(std::fprintf(log_.get(), "{\"epoch\": %" PRIu64 ", \"loss\": %.12f}\n", number, loss) > 0 &&
                      std::fflush(log_.get()) == 0);
        }
    }

    void result(const Numbers& parameters, const std::vector<Image>& held_out) const {
        if (world_.rank != 0) {
            return;
        }
        double right = 0;
        double loss = 0;
        for (const Image& image : held_out) {
            const Outcome outcome = judge(parameters, image);
            right += outcome.right ? 1 : 0;
            loss += outcome.loss;
        }
        const auto count = static_cast<double>(held_out.size());
        std::printf("checksum of the weights: %016" PRIx64 "\n",
                    checksum_of(parameters.data(), parameters.size() * sizeof(double)));
        std::printf("accuracy=%.4f loss=%.9f ranks=%d\n", right / count, loss / count, world_.world_size);
    }

private:
    struct CloseFile {
        void operator()(std::FILE* file) const {
            std::fclose(file);
        }
    };

    void check_log(bool is_written) const {
        if (!is_written) {
            throw std::runtime_error("loss log " + options_.loss_log + ": cannot be written");
        }
    }

    const Options& options_;
    const ddlaunch::World& world_;
    std::unique_ptr<std::FILE, CloseFile> log_;
};

}  // namespace digits
