#include "run/live/local_call.hpp"

#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <utility>

namespace ddl::run {

LocalCall::LocalCall(net::Loop& loop, os::Fd fd, std::function<void(wire::LiveWord)> asked, std::function<void()> over)
    : loop_(loop), fd_(std::move(fd)), asked_(std::move(asked)), over_(std::move(over)), limit_(loop) {
    limit_.start(std::chrono::seconds(30), [this] { end(); });
    watch_ = loop_.watch_readable(fd_.get(), [this] { read(); });
}

void LocalCall::read() {
    std::array<char, 4096> bytes{};
    const ssize_t count = ::recv(fd_.get(), bytes.data(), bytes.size(), 0);
    if (count > 0) {
        feed({bytes.data(), static_cast<std::size_t>(count)});
    } else if (count == 0 || (errno != EAGAIN && errno != EINTR)) {
        end();
    }
}

void LocalCall::feed(std::string_view bytes) {
    reader_.feed(bytes);
    const auto message = reader_.next();
    if (message && !*message) {
        return;
    }
    watch_.reset();
    const auto* aside = message ? std::get_if<wire::Aside>(&**message) : nullptr;
    auto word = aside != nullptr ? wire::LiveReader().take(*aside).value_or(std::nullopt) : std::nullopt;
    if (word && word->is_request()) {
        std::exchange(asked_, nullptr)(std::move(*word));
    } else {
        end();
    }
}

void LocalCall::answer(wire::LiveWord word) {
    for (wire::Aside& piece : wire::pieces_of(std::move(word))) {
        unsent_ += wire::encode(wire::Message(std::move(piece)));
    }
    write();
}

void LocalCall::write() {
    const ssize_t count = ::send(fd_.get(), unsent_.data(), unsent_.size(), MSG_NOSIGNAL);
    const bool failed = count < 0 && errno != EAGAIN && errno != EINTR;
    unsent_.erase(0, count > 0 ? static_cast<std::size_t>(count) : 0);
    if (failed || unsent_.empty()) {
        end();
    } else if (!watch_) {
        watch_ = loop_.watch_writable(fd_.get(), [this] { write(); });
    }
}

void LocalCall::end() {
    std::exchange(over_, nullptr)();
}

}  // namespace ddl::run
