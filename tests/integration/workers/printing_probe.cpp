// Prints rows as a program does that knows nothing of ddlaunch. Each argument is one action, and they run in order.
#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <iostream>
#include <map>
#include <string>

namespace {

constexpr char kFile[] = "rows";

int row_count() {
    const char* const text = std::getenv("ROWS");
    return text == nullptr ? 25 : std::atoi(text);
}

void print_rows() {
    for (int row = 0, count = row_count(); row < count; ++row) {
        std::printf("row %d loss %.6f\n", row, 1.0 / (row + 1));
    }
}

void stream_rows() {
    for (int row = 0, count = row_count(); row < count; ++row) {
        std::cout << "row " << row << '\n';
    }
}

void write_all_bytes() {
    for (int index = 0; index < 1'000'000; ++index) {
        std::putchar(index % 251);
    }
}

void redirect() {
    ::dup2(::open(kFile, O_WRONLY | O_CREAT | O_TRUNC, 0666), STDOUT_FILENO);
}

// This is how a shell starts `true > rows`.
void redirect_a_child() {
    if (::vfork() == 0) {
        redirect();
        ::_exit(0);
    }
    ::wait(nullptr);
}

void reopen() {
    if (std::freopen(kFile, "w", stdout) == nullptr) {
        std::exit(1);
    }
}

}  // namespace

int main(int count, char** arguments) {
    const int first_stdout = ::dup(STDOUT_FILENO);
    const std::map<std::string, std::function<void()>> actions = {
        {"printf", print_rows},
        {"cout", stream_rows},
        {"puts", std::bind(std::puts, "row")},
        {"bytes", write_all_bytes},
        {"flush", std::bind(std::fflush, stdout)},
        {"setlinebuf", std::bind(::setlinebuf, stdout)},
        {"freopen", reopen},
        {"dup2", redirect},
        {"vfork", redirect_a_child},
        {"restore", std::bind(::dup2, first_stdout, STDOUT_FILENO)},
        {"kill", std::bind(std::raise, SIGKILL)},
    };
    for (int index = 1; index < count; ++index) {
        actions.at(arguments[index])();
    }
}
