// The colour that a stream has left open at the end of a line, so that it is closed there and comes again on its next.
//
// Owned by ConsoleLines, one for each worker's stream that has a prefix. Pure.
#pragma once

#include <string>
#include <string_view>

namespace ddl::run {

class OpenColour {
public:
    static constexpr std::string_view kPlain = "\x1b[0m";

    void follow(std::string_view text);

    // What opens it again; empty: none is open. Closed by kPlain.
    [[nodiscard]] const std::string& codes() const {
        return codes_;
    }

private:
    std::string codes_;
};

}  // namespace ddl::run
