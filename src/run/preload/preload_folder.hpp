// The files that the agent shares with the preloader and with the workers that it observes.
//
// Owned by run::Preloader. The folder lies in the agent's temporary directory. It holds the Python code, its settings,
// the record of the program's imports (python/record.py) and a pipe for news. A copy of the record stays in the user's
// cache for the next launch. That may be on a file server that hangs, so threads of their own read and write it.
#pragma once

#include <cstdint>
#include <functional>
#include <future>
#include <memory>
#include <string>

#include "base/result.hpp"
#include "net/loop.hpp"
#include "os/fd.hpp"

namespace ddl::run {

class PreloadFolder {
public:
    struct Options {
        std::string parent;    // the agent's temporary directory, which need not exist
        std::string settings;  // as python/__init__.py reads them
        std::string cache;     // a folder; empty: nothing is kept
        std::string program;   // tells this program's record from others
    };
    using OnNews = std::function<void(char kind, const std::string& text)>;  // for each line in the pipe

    PreloadFolder(net::Loop& loop, Options options, OnNews on_news);
    ~PreloadFolder();
    PreloadFolder(const PreloadFolder&) = delete;
    PreloadFolder& operator=(const PreloadFolder&) = delete;

    // Again if somebody has removed it; the record is empty then.
    [[nodiscard]] Result<void> make();
    [[nodiscard]] const std::string& path() const {
        return path_;
    }
    [[nodiscard]] std::string code_file() const;  // where Python may keep the compiled code

    [[nodiscard]] std::uintmax_t record_size() const;
    void clear_record();
    [[nodiscard]] bool fetch_record();  // whether the cache had one; waits 5 s at most
    // Takes over a record that another node has put into the cache, once two reads in a row have found the same one.
    // Never waits: each call starts a read, and looks at that of the call before.
    [[nodiscard]] bool poll_record();
    // Unless it is unchanged, or the last one is still being written. An empty one removes the cache's.
    void store_record();
    void store_record_and_wait();  // 5 s at most for each write

    void read_news();

private:
    [[nodiscard]] std::string record_file() const;
    [[nodiscard]] std::string kept_file() const;
    bool adopt_record(const std::string& text);

    net::Loop& loop_;
    Options options_;
    OnNews on_news_;
    std::string path_;
    os::Fd news_;
    std::unique_ptr<net::Watch> watch_;
    std::string unfinished_line_;
    std::future<std::string> polling_;
    std::string polled_digest_;
    std::string adopted_digest_;
    std::future<void> storing_;
    std::uintmax_t stored_size_ = 0;
    bool cleared_ = false;  // since it was stored
};

}  // namespace ddl::run
