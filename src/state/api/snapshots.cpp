#include "ddlaunch/snapshots.hpp"

#include <utility>

#include "state/training/open_training.hpp"

namespace ddlaunch {

struct __attribute__((visibility("hidden"))) Snapshot::State {
    std::unique_ptr<ddl::state::LoadedSnapshot> loaded;
};

struct __attribute__((visibility("hidden"))) Snapshots::State {
    ddl::state::OpenTraining::Pointer training;
};

Snapshot::Snapshot(std::shared_ptr<State> state) : state_(std::move(state)) {
}

std::uint64_t Snapshot::step() const noexcept {
    return state_->loaded->step();
}

int Snapshot::world_size() const noexcept {
    return state_->loaded->world_size();
}

bool Snapshot::from_memory() const noexcept {
    return state_->loaded->from_memory();
}

std::string_view Snapshot::bytes(SnapshotPart part) const noexcept {
    return state_->loaded->bytes(part);
}

void Snapshot::read(SnapshotPart part, std::size_t offset, const std::vector<Buffer>& buffers) const {
    state_->loaded->read(part, offset, buffers);
}

void Snapshot::fill(const std::vector<Buffer>& buffers) const {
    state_->loaded->fill(buffers);
}

std::string Snapshot::folder(SnapshotPart part) const {
    return state_->loaded->folder(part);
}

Snapshots::Snapshots(const World& world, const std::string& directory, const SnapshotOptions& options)
    : state_(new State{ddl::state::OpenTraining::open(world, directory, options)}) {
}

Snapshots::Snapshots(Round& round, const std::string& directory, const SnapshotOptions& options)
    : state_(new State{ddl::state::OpenTraining::open(round, directory, options)}) {
}

std::optional<Snapshot> Snapshots::resume(std::uint64_t at_least, Store::Timeout timeout) {
    Snapshot::State found{state_->training->resume(at_least, timeout)};
    if (!found.loaded) {
        return std::nullopt;
    }
    return Snapshot(std::make_shared<Snapshot::State>(std::move(found)));
}

bool Snapshots::enabled() const noexcept {
    return state_->training->engine().enabled();
}

void Snapshots::mark_loaded() noexcept {
    state_->training->engine().mark_loaded();
}

bool Snapshots::due(std::uint64_t step) noexcept {
    return state_->training->engine().due(step);
}

void Snapshots::begin(std::uint64_t step) {
    state_->training->begin(step);
}

bool Snapshots::writes(SnapshotPart part) const noexcept {
    return state_->training->engine().writes(part);
}

void Snapshots::write(SnapshotPart part, const std::vector<std::string_view>& buffers) {
    state_->training->engine().write(part, buffers);
}

void Snapshots::write_async(SnapshotPart part, const std::vector<std::string_view>& buffers) {
    state_->training->engine().write_async(part, buffers);
}

std::string Snapshots::folder(SnapshotPart part) {
    return state_->training->engine().folder(part);
}

void Snapshots::done() {
    state_->training->done();
}

void Snapshots::wait_copied() {
    state_->training->engine().wait_copied();
}

void Snapshots::abandon(const std::string& reason) {
    state_->training->engine().abandon(reason);
}

bool Snapshots::wait() {
    return state_->training->engine().wait();
}

void Snapshots::finish() {
    state_->training->finish();
}

}  // namespace ddlaunch
