#include "net/resuming_link.hpp"

#include <algorithm>
#include <utility>

namespace ddl::net {

ResumingLink::ResumingLink(Loop& loop, std::vector<LinkTarget> targets, LinkCallbacks callbacks,
                           std::function<void(std::string)> interrupted, std::shared_ptr<const wire::Keyring> keyring)
    : loop_(loop),
      targets_(std::move(targets)),
      callbacks_(std::make_shared<const LinkCallbacks>(std::move(callbacks))),
      interrupted_(std::move(interrupted)),
      keyring_(std::move(keyring)) {
    dial();
}

// The owner may destroy this object from within a callback, so every function in this file calls the owner's callback
// as its last action.
void ResumingLink::dial(std::size_t first_target) {
    LinkCallbacks callbacks = *callbacks_;
    callbacks.up = [this](std::string own_address) {
        session_ = Session();
        session_->target =
            static_cast<std::size_t>(std::find(targets_.begin(), targets_.end(), target()) - targets_.begin());
        const auto keep = callbacks_;
        keep->up(std::move(own_address));
    };
    callbacks.received = [this](wire::Message message) {
        on_message(std::move(message));
    };
    callbacks.down = [this](const std::string& why) {
        on_down(why);
    };
    std::vector<LinkTarget> targets = targets_;
    std::rotate(targets.begin(), targets.begin() + static_cast<std::ptrdiff_t>(first_target), targets.end());
    link_ = std::make_unique<AgentLink>(loop_, std::move(targets), std::move(callbacks), keyring_);
}

void ResumingLink::on_message(wire::Message message) {
    if (!session_) {
        return;
    }
    if (const auto* resume = std::get_if<wire::Resume>(&message)) {
        on_resume(*resume);
    } else if (session_->interrupted) {
        // A server that does not know the session answers the request to resume with some other message.
        end_session("the session has ended there");
    } else {
        if (session_->log.on_received() && !session_->key.empty()) {
            link_->send(wire::Resume{"", session_->log.received()});
        }
        const auto keep = callbacks_;
        keep->received(std::move(message));
    }
}

void ResumingLink::on_resume(const wire::Resume& resume) {
    const bool is_possible = session_->log.acknowledge(resume.received);
    if (resume.key.empty()) {
        return;
    }
    if (session_->key.empty()) {
        session_->key = resume.key;
        session_->server = link_->reached();
        link_->hurry();
        if (resume.sentinel) {
            open_sentinel();
        }
    } else if (std::optional<std::string> missed = session_->log.unacknowledged(); missed && is_possible) {
        session_->interrupted = false;
        // A network fault has interrupted the session, and may delay the sentinel connection much longer. So a refused
        // connection no longer counts as the server's death. The server also stops waiting for the sentinel now.
        session_->awaits_sentinel = false;
        link_->send_encoded(std::move(*missed));
    } else {
        end_session("messages were lost with a connection");
    }
}

// Handles the end of the main connection. While the session is being resumed, that is ignored, because a proxy that
// accepts connections for the server's port may close them too. Only a close by the server itself ends the session.
void ResumingLink::on_down(const std::string& why) {
    if (session_ && session_->interrupted) {
        return;
    }
    if (!session_ || session_->key.empty()) {
        session_.reset();
        const auto keep = callbacks_;
        keep->down(why);
    } else if (!link_->has_failed() || session_->server_closed) {
        end_session(why);
    } else {
        session_->interrupted = true;
        redial();
        const auto tell = interrupted_;
        tell(why);
    }
}

void ResumingLink::redial() {
    LinkCallbacks callbacks;
    callbacks.up = [this](const std::string& /*own_address*/) {
        if (session_) {
            link_->send(wire::Resume{session_->key, session_->log.received()});
        }
    };
    callbacks.received = [this](wire::Message message) {
        on_message(std::move(message));
    };
    callbacks.down = [this](const std::string& why) {
        on_down(why);
    };
    callbacks.retrying = [this](const std::string& why, bool nobody_listens) {
        if (nobody_listens && session_ && session_->awaits_sentinel) {
            end_session(why);
        }
    };
    link_ = std::make_unique<AgentLink>(loop_, std::vector{session_->server}, std::move(callbacks), keyring_,
                                        wire::Peer::kMember);
    link_->hurry();
}

// Opens the sentinel, the idle second connection whose orderly close shows that the server has ended. Its AgentLink
// reconnects by itself after a failure.
void ResumingLink::open_sentinel() {
    session_->awaits_sentinel = true;
    LinkCallbacks callbacks;
    callbacks.up = [this](const std::string& /*own_address*/) {
        session_->sentinel->send(wire::Resume{session_->key, 0, true});
    };
    callbacks.received = [this](const wire::Message& message) {
        if (!std::holds_alternative<wire::Resume>(message)) {
            on_server_closed();
        } else if (std::exchange(session_->awaits_sentinel, false) && !session_->interrupted) {
            // Confirm the sentinel on the main connection. On the sentinel itself, the message might stay unread, and
            // the server's death would then cause a reset instead of an orderly close.
            link_->send(wire::Resume{"", session_->log.received(), true});
        }
    };
    callbacks.down = [this](const std::string& /*why*/) {
        if (session_->sentinel->answered() && !session_->sentinel->has_failed()) {
            on_server_closed();
        }
    };
    callbacks.retrying = [](const std::string& /*why*/, bool /*nobody_listens*/) {
    };
    session_->sentinel = std::make_unique<AgentLink>(loop_, std::vector{session_->server}, std::move(callbacks),
                                                     keyring_, wire::Peer::kMember);
}

void ResumingLink::on_server_closed() {
    session_->server_closed = true;
    session_->sentinel.reset();
    if (session_->interrupted) {
        end_session("connection closed by the peer");
    }
}

void ResumingLink::end_session(const std::string& why) {
    // Copy the reason, because `why` may belong to the link that dial() destroys.
    std::string reason = why;
    session_.reset();
    dial();
    const auto keep = callbacks_;
    keep->down(std::move(reason));
}

void ResumingLink::send(const wire::Message& message) {
    if (!session_) {
        return;
    }
    std::string frame = wire::encode(message);
    session_->log.on_sent(frame);
    if (!session_->interrupted) {
        link_->send_encoded(std::move(frame));
    }
}

void ResumingLink::look_further() {
    const std::optional<Session> ended = std::exchange(session_, std::nullopt);
    if (ended && !ended->key.empty()) {
        link_->close_when_sent([] {});
        dial((ended->target + 1) % targets_.size());
    } else {
        link_->look_further();
    }
}

void ResumingLink::close_when_sent(std::function<void()> closed) {
    session_.reset();
    link_->close_when_sent(std::move(closed));
}

bool ResumingLink::idle() const {
    return link_->idle();
}

const LinkTarget& ResumingLink::target() const {
    return link_->target();
}

}  // namespace ddl::net
