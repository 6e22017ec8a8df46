// Puts a ConfigNode together from what a parser tells one after the other, within the limits of
// plan/config/config_tree.
//
// Used by the two readers of plan/config/config_tree for one text each. The calls return false once there is an error;
// then the parser should stop.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "plan/config/config_tree.hpp"

namespace ddl::plan {

class ConfigBuilder {
public:
    explicit ConfigBuilder(std::string file) : file_(std::move(file)) {
    }

    [[nodiscard]] bool wants_key() const {
        return !open_.empty() && open_.back().kind == ConfigNode::Kind::kMap && !has_key_;
    }
    bool key(std::string_view name, int line);
    bool add(ConfigNode node, int line);
    bool open(ConfigNode::Kind kind, int line);
    bool close();
    bool stop(int line, const std::string& why);  // line 0: not known; always false

    [[nodiscard]] Result<ConfigNode> take();

private:
    void name(ConfigNode& node, int line);
    bool put(ConfigNode node);
    bool check_encoding(std::string_view text, int line);
    bool take_in(ConfigNode& section);  // what its entry `<<` names

    std::string file_;
    std::vector<ConfigNode> open_;
    ConfigNode root_;
    bool has_key_ = false;
    std::string key_;
    int key_line_ = 1;
    std::size_t nodes_ = 0;
    std::string error_;
};

}  // namespace ddl::plan
