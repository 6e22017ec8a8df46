// Manages the folder of files that the agent shares with the preloader and with the workers that record their imports.
//
// run::Preloader owns this object. The folder is in the agent's temporary directory and is removed when the job ends.
// It holds the Python code, its settings, the record of the program's imports (python/preload/record.py), and the named
// pipe "news", through which workers send one-line notifications to the agent.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/result.hpp"
#include "net/loop.hpp"
#include "os/fd.hpp"

namespace ddl::run {

class PreloadFolder {
public:
    // Receives each line from the pipe "news". `kind` is the line's first character, and `text` is the rest.
    using OnNews = std::function<void(char kind, const std::string& text)>;

    // `parent` is the agent's temporary directory, which need not exist yet. `settings` is the text that the Python
    // class Settings parses. If `dumps` is set, the workers dump PyTorch's flight recorder when the agent asks them to.
    PreloadFolder(net::Loop& loop, std::string parent, std::string settings, bool dumps, OnNews on_news);
    ~PreloadFolder();
    PreloadFolder(const PreloadFolder&) = delete;
    PreloadFolder& operator=(const PreloadFolder&) = delete;

    // Creates the folder and its files, unless they exist. If the folder was removed, it is recreated with an empty
    // record of imports.
    [[nodiscard]] Result<void> make();
    [[nodiscard]] const std::string& path() const {
        return path_;
    }
    // Writes the file `name` in the folder. Returns 0 or an errno.
    [[nodiscard]] int write(std::string_view name, std::string_view text) const;
    [[nodiscard]] bool add_to_record(std::string_view lines) const;
    [[nodiscard]] std::uintmax_t record_size() const;
    void read_news();

private:
    net::Loop& loop_;
    std::string parent_;
    std::string settings_;
    bool dumps_;
    OnNews on_news_;
    std::string path_;
    os::Fd news_;
    std::unique_ptr<net::Watch> watch_;
    std::string unfinished_line_;
};

}  // namespace ddl::run
