// Throws under run_elastic. With an argument, main catches the exception and then aborts by itself.
#include <cstdio>
#include <cstdlib>
#include <ddlaunch/elastic.hpp>

struct ShapeError {
    int rows;
};

struct Cleanup {
    ~Cleanup() {
        try {
            throw 0;  // another throw while the stack is unwound
        } catch (int) {
            std::fputs("cleaned up\n", stderr);
        }
    }
};

__attribute__((noinline)) void compute_loss() {
    throw ShapeError{7};  // line: throw
}

int main(int count, char** /*arguments*/) {
    const auto train = [](ddlaunch::Round&) {
        const Cleanup cleanup;
        compute_loss();  // line: call
    };
    if (count == 1) {
        ddlaunch::run_elastic(train);  // line: run
    }
    try {
        ddlaunch::run_elastic(train);
    } catch (const ShapeError& error) {
        std::fprintf(stderr, "caught %d rows\n", error.rows);
        std::abort();  // line: abort
    }
}
