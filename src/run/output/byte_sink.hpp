// Where a worker's bytes go besides the console: a log file, a filtered copy. Written by WorkerStream.
#pragma once

#include <string_view>

namespace ddl::run {

class ByteSink {
public:
    ByteSink() = default;
    ByteSink(const ByteSink&) = delete;
    ByteSink& operator=(const ByteSink&) = delete;
    virtual ~ByteSink() = default;  // nothing comes any more; what was written still arrives

    virtual void write(std::string_view bytes) = 0;  // never blocks

    // Takes less than it gets: who can wait before writing more is asked to.
    [[nodiscard]] virtual bool full() const = 0;
};

}  // namespace ddl::run
