#include "state/engine/background_copy.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "wire/words.hpp"
#include "worker/quiet_thread.hpp"

namespace ddl::state {
namespace {

// The thread copies in batches of this size. A cancellation, a rank that asks for its slice, and the program's own
// copies from the device therefore wait for one batch at most.
constexpr std::uint64_t kCopyBatchBytes = std::uint64_t{16} << 20U;
constexpr std::chrono::milliseconds kLookAtLoans(100);
// If the node's first rank is late in lending a slice of its buffer, this rank blocks its program for it only as long
// as copying the slice would take at this speed.
constexpr std::uint64_t kSliceBytesPerMillisecond = 10'000'000;

std::vector<ExpectedSum> read_samples(const CopyPlan& plan) {
    const CopyPlan samples = samples_of(plan);
    std::vector<std::string> bytes(samples.size());
    DeviceMemory memory;
    for (std::size_t index = 0; index < samples.size(); ++index) {
        bytes[index].resize(samples[index].from.size());
        memory.start_copy(bytes[index].data(), samples[index].from);
    }
    memory.finish_copies();
    std::vector<ExpectedSum> sums;
    for (std::size_t index = 0; index < samples.size(); ++index) {
        const std::uint64_t offset = samples[index].position - kCheckpointHeaderBytes;
        sums.push_back({offset, bytes[index].size(), sum_of_words(bytes[index])});
    }
    return sums;
}

}  // namespace

BackgroundCopy::BackgroundCopy(std::string node_key, int local_rank, int local_world_size)
    : node_key_(std::move(node_key)),
      local_rank_(local_rank),
      local_world_size_(local_world_size),
      thread_(worker::start_quiet_thread([this] { run(); })) {
}

BackgroundCopy::~BackgroundCopy() {
    cancel();
    {
        const std::lock_guard lock(mutex_);
        is_closing_ = true;
    }
    changed_.notify_all();
    thread_.join();
}

void BackgroundCopy::start(SnapshotDraft& draft) {
    samples_ = samples_in(draft);
    for (std::size_t part = 0; part < samples_.size(); ++part) {
        std::ranges::copy(samples_[part], std::back_inserter(draft.parts[part].expected));
    }
    const std::lock_guard lock(mutex_);
    draft_ = &draft;
    is_awaited_ = false;
    is_cancelled_ = false;
    is_copying_ = true;
    changed_.notify_all();
}

// The samples are read again here, to detect a program that changes its state before confirm() even when the copy
// happened to finish before the change.
void BackgroundCopy::confirm(DeviceMemory::Ways ways) {
    await_thread();
    try {
        repeat_failed_batches(ways);
        if (samples_in(*draft_) != samples_) {
            refuse_overlap(*draft_, "the program has changed the state during its copy");
        } else if (!draft_->failure.empty()) {
            refuse_overlap(*draft_, draft_->failure);
        }
    } catch (const CopyFailed& error) {
        draft_->failure = error.what();
    } catch (const ddlaunch::CheckpointError& error) {
        refuse_overlap(*draft_, error.what());
    }
    end_draft(draft_->failure.empty());
}

void BackgroundCopy::cancel() {
    is_cancelled_ = true;
    await_thread();
    end_draft(false);
}

void BackgroundCopy::repeat_failed_batches(DeviceMemory::Ways ways) {
    const std::lock_guard lock(mutex_);
    if (failed_.empty()) {
        return;
    }
    DeviceMemory memory(ways);
    for (const FailedBatch& batch : failed_) {
        for (const PlannedCopy& piece : batch.plan) {
            memory.await_work(piece.from);
            memory.start_copy(*batch.to, piece.position, piece.from);
        }
        memory.finish_copies();
    }
    report_repeated_copy(failed_.front().error);
}

void BackgroundCopy::await_thread() {
    const auto began = std::chrono::steady_clock::now();
    is_awaited_ = true;
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] { return !is_copying_; });
    if (draft_ != nullptr) {
        draft_->awaited_growth = std::min(std::exchange(growth_time_, {}), std::chrono::steady_clock::now() - began);
    }
}

void BackgroundCopy::end_draft(bool is_confirmed) {
    const std::lock_guard lock(mutex_);
    borrower_.answer(is_confirmed);
    failed_.clear();
    draft_ = nullptr;
}

BackgroundCopy::Samples BackgroundCopy::samples_in(const SnapshotDraft& draft) {
    return {read_samples(draft.parts[0].plan), read_samples(draft.parts[1].plan)};
}

// Returns the name of the sockets on which the node's first rank lends slices of its buffer. The name depends on the
// sizes and samples of the replicated state, so a rank whose state differs in those cannot connect to the lender.
std::string BackgroundCopy::name_of_offers() const {
    std::string state = wire::encode_words({draft_->step});
    for (const PlannedCopy& piece : draft_->parts[1].plan) {
        state += wire::encode_words({piece.from.size()});
    }
    for (const ExpectedSum& sample : samples_[1]) {
        state += wire::encode_words({sample.sum});
    }
    return "ddlaunch-slices-" + std::to_string(checksum_of(node_key_ + state));
}

void BackgroundCopy::run() {
    worker::yield_to_training();
    std::unique_lock lock(mutex_);
    while (!is_closing_) {
        if (is_copying_) {
            lock.unlock();
            copy_draft();
            lock.lock();
            is_copying_ = false;
            changed_.notify_all();
        } else {
            // The loans are kept while a batch has failed, because confirm() may still repeat that batch into borrowed
            // pages.
            if (failed_.empty()) {
                borrower_.drop_ended_loans();
            }
            changed_.wait_for(lock, borrower_.has_loans() ? kLookAtLoans : std::chrono::hours(1));
        }
    }
}

void BackgroundCopy::copy_draft() try {
    auto& [own, replicated] = draft_->parts;
    const bool works_alone = replicated.buffer && local_rank_ != 0;
    const std::vector<CopyPlan> slices = slices_of(replicated.plan, works_alone ? 1 : local_world_size_);
    if (replicated.buffer && !slices.empty()) {
        replicated.lender = std::make_shared<SliceLender>(name_of_offers(), replicated.buffer->fd(), slices);
    }
    DeviceMemory memory(DeviceMemory::Ways::kOnlyFast);
    if (!own.plan.empty()) {
        copy(memory, own.plan, *own.buffer->mapping());
    }
    if (replicated.lender) {
        for (std::optional<CopyPlan> slice = slices.front(); slice; slice = replicated.lender->withdraw_offer()) {
            copy(memory, *slice, *replicated.buffer->mapping());
        }
    } else if (local_rank_ < std::ssize(slices)) {
        copy_borrowed_slice(memory, slices[static_cast<std::size_t>(local_rank_)]);
    }
} catch (const std::exception& error) {
    draft_->failure = error.what();
}

void BackgroundCopy::copy_borrowed_slice(DeviceMemory& memory, CopyPlan slice) {
    const worker::Deadline deadline(std::chrono::milliseconds(bytes_in(slice) / kSliceBytesPerMillisecond));
    const auto gives_up = [this, &deadline] {
        return is_cancelled_ || (is_awaited_ && deadline.passed());
    };
    if (PinnableMapping* const mapping = borrower_.borrow(name_of_offers(), local_rank_, slice, gives_up)) {
        copy(memory, slice, *mapping);
    }
}

void BackgroundCopy::copy(DeviceMemory& memory, const CopyPlan& plan, PinnableMapping& to) {
    for (const CopyPlan& batch : batches_of(plan, kCopyBatchBytes)) {
        if (is_cancelled_) {
            throw_checkpoint_error("the copy was cancelled");
        }
        if (const std::shared_ptr<SliceLender>& lender = draft_->parts[1].lender) {
            lender->serve();
        }
        try {
            for (const PlannedCopy& piece : batch) {
                growth_time_ += memory.start_copy(to, piece.position, piece.from);
            }
            memory.finish_copies();
        } catch (const CopyFailed& error) {
            failed_.push_back({batch, &to, error.what()});
        }
    }
}

}  // namespace ddl::state
