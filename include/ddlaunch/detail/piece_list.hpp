// How a program's objects show their memory to ddlaunch::Training: each adds its pieces to a PieceList.
//
// The library asks anew for each snapshot and for a load, so it keeps no address. Listing never changes the program's
// state: what cannot be loaded into place is loaded into a copy, and assigned in after_load().
// Programs do not use this header directly, but its types are part of the library's binary interface.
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
    std::string name{};  // a name that begins with a dot is not exported
    void* data = nullptr;
    std::string type{};
    std::size_t element_bytes = 0;  // 0: `type` is a name of safetensors, which implies the size
    Shape shape{};
    Shape order{};                  // the axes in memory, outermost first; empty: 0, 1, ...
    std::shared_ptr<void> copy{};   // owns `data` if that is not the program's memory
    bool is_resizable = false;      // a load can give it another length
    bool is_made_on_load = false;   // a load creates it if the program has not yet done so
    bool is_module_buffer = false;  // it changes before wait_copied(), and may differ between replicas
};

class PieceList {
public:
    virtual void add(StatePiece piece) = 0;

    [[nodiscard]] virtual bool is_loading() const = 0;
    [[nodiscard]] virtual bool is_in_snapshot(const std::string& name) const = 0;  // false unless one is being loaded
    // The length that a resizable piece has in that snapshot, if the program had resized it.
    [[nodiscard]] virtual std::optional<std::uint64_t> resized_length(const std::string& name) const = 0;
    // The action runs when all pieces have been loaded.
    virtual void after_load(std::function<void()> action) = 0;
    // The action runs in place of a load if this is own state on a new rank. Its argument names the new stream.
    virtual void seed_on_new_rank(std::function<void(std::uint64_t)> action) = 0;
    // Keeps a number that is not loaded, but compared. If it has changed, a warning names it and the consequence.
    virtual void add_setting(const std::string& name, double value, const std::string& consequence) = 0;

protected:
    ~PieceList() = default;
};

using PieceLister = std::function<void(const std::string& name, PieceList& pieces)>;

}  // namespace detail
}  // namespace ddlaunch
