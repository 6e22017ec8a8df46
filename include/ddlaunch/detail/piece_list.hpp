// The interface through which a program's objects describe their memory to ddlaunch::Training. Each object adds its
// pieces, which are named dense tensors, to a PieceList.
//
// The library lists the pieces again for each snapshot and each load, so it keeps no addresses. Listing never changes
// the program's state: a value that cannot be loaded in place is loaded into a copy, and assigned in after_load().
// Programs do not use this header directly.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace ddlaunch {

using Shape = std::vector<std::uint64_t>;  // the outermost axis comes first

namespace detail {

enum class StateKind { kReplicated, kShard, kOwn };

// A dense tensor in the memory of the host or of a CUDA device.
struct StatePiece {
    // The piece's name. A name that begins with a dot marks internal data, which exports of the snapshot leave out.
    std::string name{};
    void* data = nullptr;
    std::string type{};
    // The size of one element. It may be 0 if `type` is a dtype name of safetensors, which implies the size.
    std::size_t element_bytes = 0;
    Shape shape{};
    // The order of the axes in memory, outermost first. If it is empty, the order is 0, 1, 2 and so on (row-major).
    Shape order{};
    // Owns the memory at `data` if that is a temporary copy and not the program's own memory.
    std::shared_ptr<void> copy{};
    // Whether a load may change the piece's length.
    bool is_resizable = false;
    // Whether a load creates the piece if the program has not done so yet, as with an optimiser's state.
    bool is_made_on_load = false;
    // Whether the piece is a module's buffer, such as batch norm's statistics. A buffer may differ between the ranks,
    // and the forward pass changes it before the program calls wait_copied().
    bool is_module_buffer = false;
};

class PieceList {
public:
    virtual void add(StatePiece piece) = 0;

    [[nodiscard]] virtual bool is_loading() const = 0;
    // Returns whether the snapshot that is being loaded contains this piece. Returns false if no load is in progress.
    [[nodiscard]] virtual bool is_in_snapshot(const std::string& name) const = 0;
    // Returns the length of a resizable piece in the snapshot that is being loaded. Returns nothing if no load is in
    // progress, or if the program had not resized the piece.
    [[nodiscard]] virtual std::optional<std::uint64_t> resized_length(const std::string& name) const = 0;
    // The action runs when all pieces have been loaded.
    virtual void after_load(std::function<void()> action) = 0;
    // Registers an action that reseeds a random generator. It runs in place of a load if the generator is own() state
    // and this rank was added after the snapshot. Its argument is a number to mix into the new seed.
    virtual void seed_on_new_rank(std::function<void(std::uint64_t)> action) = 0;
    // Saves a setting that a resume compares but does not restore. If the value has changed, a warning gives `name` and
    // `consequence`.
    virtual void add_setting(const std::string& name, double value, const std::string& consequence) = 0;

protected:
    ~PieceList() = default;
};

using PieceLister = std::function<void(const std::string& name, PieceList& pieces)>;

}  // namespace detail
}  // namespace ddlaunch
