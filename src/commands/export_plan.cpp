#include "commands/export_plan.hpp"

#include <algorithm>
#include <utility>

#include "base/concat.hpp"
#include "base/unicode.hpp"
#include "wire/json_text.hpp"
#include "wire/words.hpp"

namespace ddl::commands {
namespace {

constexpr char kMetadataKey[] = "__metadata__";
constexpr std::string_view kOmittedPrefix = ".omitted.";
// The safetensors library refuses to read a file whose header is larger than this.
constexpr std::size_t kMaxSafetensorsHeaderBytes = 100'000'000;

bool has_safetensors_type(const state::Piece& piece) {
    static const std::map<std::string_view, std::uint64_t> sizes{
        {"BOOL", 1},        {"U8", 1},  {"I8", 1},  {"F8_E5M2", 1}, {"F8_E4M3", 1}, {"F8_E8M0", 1}, {"F8_E4M3FNUZ", 1},
        {"F8_E5M2FNUZ", 1}, {"I16", 2}, {"U16", 2}, {"F16", 2},     {"BF16", 2},    {"I32", 4},     {"U32", 4},
        {"F32", 4},         {"C64", 8}, {"F64", 8}, {"I64", 8},     {"U64", 8}};
    const auto known = sizes.find(piece.type);
    return known != sizes.end() && known->second == piece.element_bytes;
}

std::string json_string_of(std::string_view text) {
    return wire::json_string(escape_invalid_bytes(text));
}

std::string header_entry_of(const state::Piece& tensor) {
    return concat({json_string_of(tensor.name), R"(:{"dtype":")", tensor.type, R"(","shape":)",
                   state::extents_text(tensor.global_shape), R"(,"data_offsets":)",
                   state::extents_text({tensor.position, tensor.position + tensor.bytes()}), "}"});
}

std::string metadata_entry_of(const std::map<std::string, std::string>& metadata) {
    std::string members;
    for (const auto& [key, value] : metadata) {
        members += concat({members.empty() ? "" : ",", json_string_of(key), ":", json_string_of(value)});
    }
    return concat({json_string_of(kMetadataKey), ":{", members, "}"});
}

}  // namespace

std::string ExportPlan::name_in_file(std::uint64_t part, const state::Piece& piece) const {
    const auto first = tensors_.find(piece.name);
    const bool is_later_rank = first != tensors_.end() && first->second.first_part != part;
    return piece.kind == state::PieceKind::kOwn && is_later_rank
               ? concat({"rank", std::to_string(part), ".", piece.name})
               : piece.name;
}

Result<void> ExportPlan::add(std::uint64_t part, const state::Piece& piece) {
    if (piece.name.starts_with(kOmittedPrefix)) {
        summary_.omitted.insert(piece.name.substr(kOmittedPrefix.size()));
    }
    if (piece.name.starts_with('.')) {
        return {};
    }
    const std::string name = name_in_file(part, piece);
    if (name != piece.name && !std::exchange(tensors_.at(piece.name).is_unjoined, true)) {
        summary_.unjoined.push_back(piece.name);
    }
    const auto [entry, is_new] = tensors_.try_emplace(name);
    Tensor& tensor = entry->second;
    if (is_new) {
        const state::Box box = state::whole_box(piece.global_shape);
        tensor = {{name, piece.type, piece.element_bytes, piece.kind, piece.global_shape, box}, part, {box}};
    }
    const bool is_own = piece.kind == state::PieceKind::kOwn || tensor.whole.kind == state::PieceKind::kOwn;
    if (name == kMetadataKey || (is_own && !is_new)) {
        return fail("two entries of the file would have the name " + name);
    }
    if (!have_same_type_and_shape(tensor.whole, piece)) {
        return fail(concat({name, " is ", type_and_shape_text(piece), " on rank ", std::to_string(part), ", but ",
                            type_and_shape_text(tensor.whole), " on another"}));
    }
    static_cast<void>(take_overlap(tensor.missing, piece.box));
    return {};
}

Result<std::string> ExportPlan::finish(std::map<std::string, std::string> metadata) {
    summary_.tensors = tensors_.size();
    std::ranges::stable_sort(summary_.unjoined, std::greater<>(),
                             [this](const std::string& name) { return tensors_.at(name).whole.bytes(); });
    for (const std::string& name : summary_.omitted) {
        metadata["omitted:" + name] = "frozen";
    }
    std::vector<state::Piece*> in_file;
    for (auto& [name, tensor] : tensors_) {
        state::Piece& whole = tensor.whole;
        if (whole.bytes() > 0 && !tensor.missing.empty()) {
            return fail(concat(
                {"no shard of ", name, " has the element at ", state::extents_text(tensor.missing.front().offsets)}));
        }
        tensor.missing = {whole.box};
        // safetensors lacks this element type, so store raw bytes, with an extra last axis for each element's bytes.
        if (!has_safetensors_type(whole)) {
            metadata["type:" + name] = std::exchange(whole.type, "U8");
            whole.global_shape.push_back(std::exchange(whole.element_bytes, 1));
            whole.box = state::whole_box(whole.global_shape);
        }
        in_file.push_back(&whole);
    }
    // Put the tensors with the largest elements first. safetensors allows no padding between tensors, so this order is
    // what keeps each tensor aligned to its element size.
    std::ranges::stable_sort(in_file, std::greater<>(), &state::Piece::element_bytes);
    std::string json = "{" + metadata_entry_of(metadata);
    std::uint64_t end = 0;
    for (state::Piece* tensor : in_file) {
        tensor->position = end;
        end += tensor->bytes();
        json += "," + header_entry_of(*tensor);
    }
    json += '}';
    json.append(-json.size() % wire::kWordBytes, ' ');
    if (json.size() > kMaxSafetensorsHeaderBytes) {
        return fail(concat({"its ", std::to_string(in_file.size()), " tensors are too many for a safetensors file"}));
    }
    return wire::encode_words({json.size()}) + json;
}

ExportPlan::Claim ExportPlan::claim(std::uint64_t part, const state::Piece& piece) {
    const auto entry = tensors_.find(name_in_file(part, piece));
    if (entry == tensors_.end()) {
        return {};
    }
    return {entry->second.whole.position, take_overlap(entry->second.missing, piece.box)};
}

}  // namespace ddl::commands
