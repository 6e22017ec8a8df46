#include "run/output/worker_stream.hpp"

#include <algorithm>

namespace ddl::run {
namespace {

constexpr auto kSilence = std::chrono::milliseconds(100);
constexpr std::size_t kMaxHeldBytes = 64 * 1024;  // of a line without end
// Programs that keep their output back write it in blocks of this size, or in multiples of it.
constexpr std::size_t kBlock = 4096;

// How much of `text` may go to the console: whole lines, or up to the CR that begins the next state of a progress bar.
// CRs at the very end may belong to a CR LF.
std::size_t whole_part(std::string_view text) {
    const std::size_t newline = text.rfind('\n');
    const std::size_t end = newline == std::string_view::npos ? 0 : newline + 1;
    text.remove_prefix(end);
    const std::size_t last = text.find_last_not_of('\r');
    const std::size_t cr =
        last == std::string_view::npos || last == 0 ? std::string_view::npos : text.rfind('\r', last - 1);
    return cr == std::string_view::npos ? end : end + cr;
}

}  // namespace

void WorkerStream::record(std::string_view bytes, std::size_t for_tail, Instant now) {
    for_tail = targets_.keep_tail ? std::min(for_tail, bytes.size()) : 0;
    tail_.feed(bytes.substr(0, for_tail), now);
    stdout_tail_.feed(bytes.substr(for_tail), now);
    if (targets_.file) {
        targets_.file->write(bytes);
    }
    to_filter(bytes);
}

void WorkerStream::show(std::string_view bytes, Instant now) {
    if (targets_.console == nullptr) {
        return;
    }
    if (targets_.is_verbatim) {
        return to_console(bytes);
    }
    const bool is_block = bytes.size() % kBlock == 0;
    std::string joined;
    if (!pending_.empty()) {
        joined = std::move(pending_) + std::string(bytes);
        bytes = joined;
    }
    const std::size_t whole = whole_part(bytes);
    const std::size_t end = bytes.size() - whole > kMaxHeldBytes ? bytes.size() : whole;
    to_console(bytes.substr(0, end));
    pending_ = std::string(bytes.substr(end));
    // A block ends anywhere in a line: the rest comes with the next one, and nobody waits for an answer to it.
    if (pending_.empty() || is_block) {
        flush_at_.reset();
    } else if (!longest_hold_ || !flush_at_ || end > 0) {
        flush_at_ = now + longest_hold_.value_or(kSilence);
    }
}

void WorkerStream::wait_for_more(Instant now) {
    if (flush_at_) {
        flush_at_ = now + longest_hold_.value_or(kSilence);
    }
}

void WorkerStream::finish() {
    flush();
    if (!unmatched_.empty()) {
        targets_.filter->file->write(if_it_matches(std::exchange(unmatched_, {}) + "\n"));
    }
    if (targets_.console != nullptr) {
        targets_.console->finish(targets_.number);
    }
}

void WorkerStream::flush() {
    flush_at_.reset();
    to_console(std::exchange(pending_, {}));
}

void WorkerStream::to_console(std::string_view text) {
    ConsoleLines* const console = targets_.console;
    if (console == nullptr) {
        return;
    }
    if (!(targets_.is_verbatim ? console->put(text)
                               : console->write(targets_.number, targets_.prefix, text, has_file()))) {
        targets_.console = nullptr;
        console_gone_();
    }
}

void WorkerStream::to_filter(std::string_view bytes) {
    if (!targets_.filter) {
        return;
    }
    unmatched_ += bytes;
    std::size_t start = 0;
    std::string matching;
    for (std::size_t end = unmatched_.find('\n'); end != std::string::npos; end = unmatched_.find('\n', start)) {
        matching += if_it_matches(std::string_view(unmatched_).substr(start, end + 1 - start));
        start = end + 1;
    }
    unmatched_.erase(0, start);
    if (unmatched_.size() > kMaxHeldBytes) {
        unmatched_.clear();
    }
    if (!matching.empty()) {
        targets_.filter->file->write(matching);
    }
}

std::string WorkerStream::if_it_matches(std::string_view line) const {
    const std::vector<std::string>& needles = targets_.filter->needles;
    const bool matches = std::any_of(needles.begin(), needles.end(), [line](const std::string& needle) {
        return line.find(needle) != std::string_view::npos;
    });
    return matches ? targets_.prefix + std::string(line) : "";
}

}  // namespace ddl::run
