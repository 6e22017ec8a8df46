#include "plan/config/config_builder.hpp"

#include <algorithm>
#include <utility>

#include "base/unicode.hpp"
#include "plan/quoted.hpp"

namespace ddl::plan {

bool ConfigBuilder::key(std::string_view name, int line) {
    const std::vector<ConfigNode>& entries = open_.back().items;
    const auto known =
        std::find_if(entries.begin(), entries.end(), [name](const ConfigNode& entry) { return entry.key == name; });
    if (known != entries.end()) {
        return stop(line,
                    quoted(name) + " is already set in line " + std::to_string(known->line) + "; remove one of them");
    }
    has_key_ = true;
    key_ = name;
    key_line_ = line;
    return check_encoding(name, line);
}

void ConfigBuilder::name(ConfigNode& node, int line) {
    node.line = has_key_ ? key_line_ : line;
    node.key = has_key_ ? std::move(key_) : std::string();
    has_key_ = false;
}

bool ConfigBuilder::put(ConfigNode node) {
    if (++nodes_ > kMaxConfigNodes) {
        return stop(0, "more than " + std::to_string(kMaxConfigNodes) + " values");
    }
    (open_.empty() ? root_ : open_.back().items.emplace_back()) = std::move(node);
    return true;
}

bool ConfigBuilder::add(ConfigNode node, int line) {
    name(node, line);
    return check_encoding(node.written, node.line) && put(std::move(node));
}

bool ConfigBuilder::check_encoding(std::string_view text, int line) {
    return is_utf8(text) || stop(line, quoted(text) + " contains invalid UTF-8; save the file as UTF-8");
}

// Own entries go before those taken in, and of several sections the first, as in Python's YAML.
bool ConfigBuilder::take_in(ConfigNode& section) {
    std::vector<ConfigNode>& own = section.items;
    const auto named = std::find_if(own.begin(), own.end(), [](const ConfigNode& entry) { return entry.key == "<<"; });
    if (section.kind != ConfigNode::Kind::kMap || named == own.end()) {
        return true;
    }
    ConfigNode sources = std::move(*named);
    own.erase(named);
    std::vector<ConfigNode> sections;
    if (sources.kind == ConfigNode::Kind::kList) {
        sections = std::move(sources.items);
    } else {
        sections.push_back(std::move(sources));
    }
    for (ConfigNode& source : sections) {
        if (source.kind != ConfigNode::Kind::kMap) {
            return stop(source.line, "<<: expected a section, or a list of them");
        }
        for (ConfigNode& entry : source.items) {
            if (std::none_of(own.begin(), own.end(),
                             [&entry](const ConfigNode& one) { return one.key == entry.key; })) {
                own.push_back(std::move(entry));
            }
        }
    }
    return true;
}

bool ConfigBuilder::open(ConfigNode::Kind kind, int line) {
    if (open_.size() >= kMaxConfigDepth) {
        return stop(line, "more than " + std::to_string(kMaxConfigDepth) + " levels");
    }
    ConfigNode node;
    node.kind = kind;
    name(node, line);
    open_.push_back(std::move(node));
    return true;
}

bool ConfigBuilder::close() {
    ConfigNode node = std::move(open_.back());
    open_.pop_back();
    return take_in(node) && put(std::move(node));
}

bool ConfigBuilder::stop(int line, const std::string& why) {
    if (error_.empty()) {
        error_ = (line > 0 ? file_line(file_, line) : file_) + ": " + why;
    }
    return false;
}

Result<ConfigNode> ConfigBuilder::take() {
    return error_.empty() ? Result<ConfigNode>(std::move(root_)) : fail(error_);
}

}  // namespace ddl::plan
