#include "state/memory/slice_loans.hpp"

#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <thread>

#include "os/unix_socket.hpp"
#include "state/io/io.hpp"
#include "wire/words.hpp"

namespace ddl::state {
namespace {

constexpr std::chrono::milliseconds kLookAtLender(1);
constexpr std::chrono::milliseconds kLookAtBorrower(20);
constexpr std::string_view kSliceConfirmed = "y";
constexpr std::string_view kSliceFailed = "n";

std::string socket_of_slice(const std::string& name, std::size_t index) {
    return os::abstract_name(name + "." + std::to_string(index));
}

bool has_bytes_or_end(const os::Fd& connection, std::chrono::milliseconds limit) {
    pollfd event{connection.get(), POLLIN, 0};
    return ::poll(&event, 1, static_cast<int>(limit.count())) > 0;
}

os::Fd connect_to_lender(const std::string& socket, const std::function<bool()>& gives_up) {
    for (; !gives_up(); std::this_thread::sleep_for(kLookAtLender)) {
        if (os::Fd connection = os::connect_to_own_user(socket)) {
            return connection;
        }
    }
    return {};
}

// Receives the lender's file and positions, and returns whether the slice was lent. To give up, it shuts down its
// reading side but keeps reading. A later send by the lender then fails, while an earlier one can still be read, so
// both sides agree on whether the slice is lent.
bool receive_loan(const os::Fd& connection, std::span<char> rest, os::Fd& file, const std::function<bool()>& gives_up) {
    while (!rest.empty()) {
        if (has_bytes_or_end(connection, kLookAtLender)) {
            const ssize_t count = os::receive(connection.get(), rest.data(), rest.size(), file);
            if (count <= 0) {
                return false;
            }
            rest = rest.subspan(static_cast<std::size_t>(count));
        } else if (gives_up()) {
            ::shutdown(connection.get(), SHUT_RD);
        }
    }
    return true;
}

}  // namespace

SliceLender::SliceLender(const std::string& name, int file, const std::vector<CopyPlan>& slices) : file_(file) {
    for (std::size_t index = 1; index < slices.size(); ++index) {
        Result<os::Fd> listener = os::listen_at(socket_of_slice(name, index));
        offers_.push_back({slices[index], listener ? std::move(*listener) : os::Fd()});
    }
}

// The connections are shut down explicitly. Closing them is not enough, because child processes of the program may have
// inherited the descriptors.
SliceLender::~SliceLender() {
    for (const os::Fd& borrower : borrowers_) {
        ::shutdown(borrower.get(), SHUT_RDWR);
    }
}

bool SliceLender::lend(const Offer& offer) {
    std::optional<os::UnixPeer> peer = os::accept_peer(offer.listener.get());
    if (!peer || peer->uid != ::geteuid()) {
        return false;
    }
    std::string positions;
    for (const PlannedCopy& copy : offer.slice) {
        positions += wire::encode_words({copy.position});
    }
    if (!os::send_whole(peer->fd.get(), positions, file_)) {
        return false;
    }
    borrowers_.push_back(std::move(peer->fd));
    return true;
}

void SliceLender::serve() {
    std::erase_if(offers_, [this](const Offer& offer) { return lend(offer); });
}

std::optional<CopyPlan> SliceLender::withdraw_offer() {
    serve();
    if (offers_.empty()) {
        return std::nullopt;
    }
    CopyPlan slice = std::move(offers_.back().slice);
    offers_.pop_back();
    return slice;
}

bool SliceLender::await_borrowers(const std::atomic<bool>& is_cancelled) {
    offers_.clear();
    return std::ranges::all_of(borrowers_, [&is_cancelled](const os::Fd& borrower) {
        while (!is_cancelled && !has_bytes_or_end(borrower, kLookAtBorrower)) {
        }
        char answer = 0;
        return ::recv(borrower.get(), &answer, 1, MSG_DONTWAIT) == 1 && answer == kSliceConfirmed.front();
    });
}

PinnableMapping* SliceBorrower::borrow(const std::string& name, int index, CopyPlan& slice,
                                       const std::function<bool()>& gives_up) {
    os::Fd connection = connect_to_lender(socket_of_slice(name, static_cast<std::size_t>(index)), gives_up);
    std::string positions(slice.size() * wire::kWordBytes, '\0');
    os::Fd file;
    if (!connection || !receive_loan(connection, positions, file, gives_up)) {
        return nullptr;
    }
    unanswered_ = std::make_shared<os::Fd>(std::move(connection));
    for (std::size_t copy = 0; copy < slice.size(); ++copy) {
        slice[copy].position = wire::word_at(positions, copy);
    }
    return &map(file.get(), slice);
}

// The mapping of an earlier loan of this file is reused if that loan is still open, since its pages are still valid.
PinnableMapping& SliceBorrower::map(int file, const CopyPlan& slice) {
    struct stat status {};
    const std::uint64_t file_size = ::fstat(file, &status) == 0 ? static_cast<std::uint64_t>(status.st_size) : 0;
    std::uint64_t end = 0;
    for (const PlannedCopy& copy : slice) {
        if (copy.position < end || copy.position > file_size || copy.from.size() > file_size - copy.position) {
            throw_checkpoint_error("the buffer of the node's first rank has no room for this rank's slice");
        }
        end = copy.position + copy.from.size();
    }
    const std::uint64_t begin = PinnableMapping::start_of_block(slice.front().position);
    end = std::min(PinnableMapping::start_of_block(end) + PinnableMapping::kBlockBytes, file_size);

    drop_ended_loans();
    const auto known = std::ranges::find(loans_, status.st_ino, &Loan::inode);
    Loan& loan = known != loans_.end() ? *known : loans_.emplace_back();
    loan.connection = unanswered_;
    loan.inode = status.st_ino;
    if (loan.mapping && loan.mapping->begin() == begin) {
        loan.mapping->set_end(end);
    } else {
        loan.mapping = PinnableMapping::open(file, begin, end, false);
    }
    if (!loan.mapping || loan.mapping->end() != end) {
        throw_checkpoint_error("cannot map the buffer of the node's first rank");
    }
    return *loan.mapping;
}

void SliceBorrower::answer(bool is_confirmed) {
    if (const std::shared_ptr<os::Fd> connection = std::exchange(unanswered_, nullptr)) {
        static_cast<void>(os::send_whole(connection->get(), is_confirmed ? kSliceConfirmed : kSliceFailed));
    }
}

void SliceBorrower::drop_ended_loans() {
    std::erase_if(loans_, [](const Loan& loan) { return has_bytes_or_end(*loan.connection, {}); });
}

}  // namespace ddl::state
