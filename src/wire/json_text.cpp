#include "wire/json_text.hpp"

#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "base/concat.hpp"

namespace ddl::wire {
namespace {

using nlohmann::json;

// Builds a tree from the events of nlohmann's SAX parser, and keeps it if the parser fails. json::parse() with a
// callback is no alternative: it cannot stop early, and takes quadratic time for an array of objects.
class JsonTree {
public:
    explicit JsonTree(std::string_view text) {
        is_whole = json::sax_parse(text, this);
    }

    bool null() {
        return add(nullptr);
    }
    bool boolean(bool value) {
        return add(value);
    }
    bool number_integer(json::number_integer_t value) {
        return add(value);
    }
    bool number_unsigned(json::number_unsigned_t value) {
        return add(value);
    }
    bool number_float(json::number_float_t value, const std::string& /*written*/) {
        return add(value);
    }
    bool string(std::string& value) {
        return add(value);
    }
    static bool binary(json::binary_t& /*value*/) {
        return false;
    }
    bool start_object(std::size_t /*size*/) {
        return open(json::value_t::object);
    }
    bool start_array(std::size_t /*size*/) {
        return open(json::value_t::array);
    }
    bool key(std::string& name) {
        slot_ = &(*open_.back())[name];
        return true;
    }
    bool end_object() {
        open_.pop_back();
        return true;
    }
    bool end_array() {
        return end_object();
    }
    bool parse_error(std::size_t position, const std::string& /*token*/, const json::exception& /*error*/) {
        bad_byte = position;
        return false;
    }

    json root;
    bool is_whole = false;
    bool is_too_deep = false;
    // This is the number of the byte at which the syntax was wrong, counted from 1. It is 0 if there is none.
    std::size_t bad_byte = 0;

private:
    bool add(json value) {
        if (!open_.empty() && open_.back()->is_array()) {
            slot_ = &open_.back()->emplace_back();
        }
        *slot_ = std::move(value);
        return true;
    }
    bool open(json::value_t kind) {
        add(kind);
        open_.push_back(slot_);
        is_too_deep = open_.size() > kMaxJsonDepth;
        return !is_too_deep;
    }

    std::vector<json*> open_;
    json* slot_ = &root;
};

}  // namespace

json parse_json(std::string_view text) {
    JsonTree tree(text);
    return tree.is_whole ? std::move(tree.root) : json(json::value_t::discarded);
}

Result<json> parse_json_object(std::string_view text, std::string_view subject) {
    JsonTree tree(text);
    if (tree.is_too_deep) {
        return fail(concat({subject, " is nested deeper than ", std::to_string(kMaxJsonDepth), " levels"}));
    }
    if (!tree.is_whole || !tree.root.is_object()) {
        return fail(concat({subject, " is not a JSON object"}));
    }
    return std::move(tree.root);
}

// The mark and a quote complete a string that was cut. The mark's first byte, a blank, is an error only in the middle
// of a character, an escape, a number or a word, so the text is then shortened by a byte.
json parse_cut_json(std::string_view text) {
    for (;; text.remove_suffix(1)) {
        JsonTree tree(concat({text, kCutMark, "\""}));
        if (tree.bad_byte != text.size() + 1) {
            return tree.is_whole || tree.bad_byte > text.size() ? std::move(tree.root) : json(json::value_t::discarded);
        }
    }
}

std::string json_text(const json& value) {
    return value.dump(-1, ' ', false, json::error_handler_t::replace);
}

std::string json_string(std::string_view text) {
    return json_text(text);
}

}  // namespace ddl::wire
