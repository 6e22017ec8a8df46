// Gives the workers of each round the agent's standard input from its start.
//
// A file is rewound. A pipe is passed on through a second pipe, and its first MiB is kept. Bytes leave the agent's pipe
// only once a worker has read them, so the rest stays for the next command of the user's script. Workers owns this
// object, which never blocks.
#pragma once

#include <sys/types.h>

#include <memory>
#include <string>

#include "net/loop.hpp"
#include "os/fd_pair.hpp"

namespace ddl::run {

class InputReplay {
public:
    explicit InputReplay(net::Loop& loop);
    ~InputReplay();

    // Returns the descriptor that the round's new workers read. Fails if they have read more of a pipe than was kept.
    // Workers that stay from the last round may still be reading, so with `keeps_workers` only an input that has ended
    // begins again.
    [[nodiscard]] Result<int> begin_round(bool keeps_workers);

private:
    void feed();
    [[nodiscard]] ssize_t pass_on_more();
    void take_what_was_read();

    net::Loop& loop_;
    off_t start_of_file_;       // It is -1 unless the input is a file.
    std::string kept_;          // The bytes that have left the agent's pipe, until there are too many.
    std::size_t position_ = 0;  // The number of those bytes that this round has got.
    std::size_t lent_ = 0;  // The number of bytes that were copied to the workers, and are still in the agent's pipe.
    os::Pipe pipe_;
    bool awaits_input_ = false;  // Otherwise `watch_` waits for room in the workers' pipe.
    std::unique_ptr<net::Watch> watch_;
};

}  // namespace ddl::run
