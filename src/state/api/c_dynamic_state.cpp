#include "state/api/c_dynamic_state.hpp"

#include <cstdlib>
#include <cstring>
#include <istream>
#include <iterator>
#include <stdexcept>

#include "state/api/state_listing.hpp"

namespace ddl::state {
namespace {

constexpr unsigned kDynamicDimensions = 0xDD1A0000;

struct DynamicArguments {
    std::size_t* count = nullptr;
    ddl_state_function save = nullptr;
    ddl_state_function load = nullptr;
};

ddl_named_state with_arguments(ddl_named_state state, ddl_state_kind kind, const DynamicArguments& arguments) {
    state.kind = kind;
    state.dimensions = kDynamicDimensions;
    std::memcpy(state.offsets, &arguments, sizeof arguments);
    return state;
}

// Returns the function that lists an array from ddl_allocated(). `*count` is saved separately from the array's length,
// because the program may have a nonzero count while its pointer is still null.
ddlaunch::detail::PieceLister lister_of_array(void** pointer, const std::string& type, std::size_t* count) {
    const auto view = [pointer, type, count] {
        return ddlaunch::View(*pointer, {*pointer != nullptr ? *count : 0}, type);
    };
    const auto resize = [pointer, type](std::uint64_t length) {
        std::free(*pointer);
        *pointer = length > 0 ? std::calloc(length, bytes_of_type_name(type)) : nullptr;
    };
    return [array = ddlaunch::Resizable{view, resize}, count](const std::string& name, auto& pieces) {
        ddlaunch::detail::list_pieces(name, array, pieces);
        ddlaunch::detail::list_pieces(name + ".count", *count, pieces);
    };
}

// Calls the program's save or load function on `file`, and closes the file. Returns whether the function and all file
// operations succeeded.
bool call_with_file(ddl_state_function function, void* object, std::FILE* file) {
    if (file == nullptr) {
        return false;
    }
    const bool has_succeeded = function(object, file) == 0 && std::ferror(file) == 0;
    return std::fclose(file) == 0 && has_succeeded;
}

ddlaunch::SaveAndLoad functions_on_streams(void* object, const DynamicArguments& arguments) {
    const auto save = [object, arguments](std::ostream& stream) {
        char* bytes = nullptr;
        std::size_t size = 0;
        const bool is_saved = call_with_file(arguments.save, object, ::open_memstream(&bytes, &size));
        const std::unique_ptr<char, void (*)(void*)> owner(bytes, std::free);
        if (!is_saved) {
            throw std::runtime_error("the save function failed");
        }
        stream << std::string_view(bytes, size);
    };
    const auto load = [object, arguments](std::istream& stream) {
        std::string bytes(std::istreambuf_iterator<char>(stream), {});
        if (!call_with_file(arguments.load, object, ::fmemopen(bytes.data(), bytes.size(), "r"))) {
            stream.setstate(std::ios::failbit);
        }
    };
    return {save, load};
}

}  // namespace

ddlaunch::detail::PieceLister lister_of_dynamic_state(const ddl_named_state& given) {
    if (given.dimensions != kDynamicDimensions) {
        return nullptr;
    }
    DynamicArguments arguments;
    std::memcpy(static_cast<void*>(&arguments), given.offsets, sizeof arguments);
    if (given.kind == DDL_STATE_SHARD) {
        refuse_named_state(given.name, "has no fixed length, so it cannot be a shard");
    }
    if (arguments.save != nullptr && arguments.load != nullptr) {
        return ddlaunch::detail::lister_of(functions_on_streams(given.data, arguments));
    }
    if (arguments.count == nullptr || given.data == nullptr) {
        refuse_named_state(given.name, "has NULL for a function, or for the address of its pointer or count");
    }
    return lister_of_array(static_cast<void**>(given.data), given.type, arguments.count);
}

}  // namespace ddl::state

ddl_named_state ddl_allocated(ddl_state_kind kind, const char* name, void* pointer, const char* type, size_t* count) {
    return ddl::state::with_arguments(ddl_own(name, pointer, type, 0), kind, {.count = count});
}

ddl_named_state ddl_save_and_load(ddl_state_kind kind, const char* name, void* object, ddl_state_function save,
                                  ddl_state_function load) {
    return ddl::state::with_arguments(ddl_own(name, object, "U8", 0), kind, {.save = save, .load = load});
}
