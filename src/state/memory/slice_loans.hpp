// The ranks of a node share the work of copying the replicated part of a snapshot. The node's first rank owns the
// buffer, and lends each other rank a slice of it to fill.
//
// The lender listens on one Unix socket for each slice. A borrower that connects receives the buffer's file descriptor
// and the positions to copy to. When it has stopped writing, it answers with one byte that says whether its program has
// confirmed the copy. The lender itself copies every slice that nobody has asked for, so it does not depend on any
// help. The connection stays open for as long as the borrower may keep the pages mapped and pinned. Only one thread at
// a time may use an object.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "os/fd.hpp"
#include "state/memory/copy_plan.hpp"
#include "state/memory/pinnable_mapping.hpp"

namespace ddl::state {

class SliceLender {
public:
    // Offers all slices except the first, which the lender copies itself. `name` is the prefix of the sockets' names.
    // Only ranks with the same replicated state can derive it.
    SliceLender(const std::string& name, int file, const std::vector<CopyPlan>& slices);
    SliceLender(const SliceLender&) = delete;
    SliceLender& operator=(const SliceLender&) = delete;
    // Shuts the connections down, which tells the borrowers to unmap the pages.
    ~SliceLender();

    // Lends their slices to the ranks that have connected. It does not block.
    void serve();
    // Withdraws the offer of one slice that no rank has borrowed, and returns that slice for the caller to copy.
    // Returns nullopt if no offer is left.
    [[nodiscard]] std::optional<CopyPlan> withdraw_offer();
    // Withdraws all offers, and waits for the borrowers' answers. Returns true if every borrower has confirmed its
    // slice. After false, a borrower may still be writing into the file.
    [[nodiscard]] bool await_borrowers(const std::atomic<bool>& is_cancelled);

private:
    struct Offer {
        CopyPlan slice;
        // The descriptor is invalid if the socket could not be created.
        os::Fd listener;
    };

    [[nodiscard]] bool lend(const Offer& offer);

    int file_;
    std::vector<Offer> offers_;
    std::vector<os::Fd> borrowers_;
};

class SliceBorrower {
public:
    // Asks the lender for slice `index`, and keeps trying until the lender answers or `gives_up` returns true. On
    // success it sets the positions in `slice`, and returns the mapping to copy into. It returns null if the slice was
    // not lent, in which case the lender copies the slice. Throws CheckpointError. Call answer() afterwards in any
    // case.
    [[nodiscard]] PinnableMapping* borrow(const std::string& name, int index, CopyPlan& slice,
                                          const std::function<bool()>& gives_up);
    void answer(bool is_confirmed);

    void drop_ended_loans();
    [[nodiscard]] bool has_loans() const {
        return !loans_.empty();
    }

private:
    struct Loan {
        std::shared_ptr<os::Fd> connection;
        std::uint64_t inode = 0;
        std::unique_ptr<PinnableMapping> mapping;
    };

    [[nodiscard]] PinnableMapping& map(int file, const CopyPlan& slice);

    std::shared_ptr<os::Fd> unanswered_;
    // There is one loan for each of the lender's buffers.
    std::vector<Loan> loans_;
};

}  // namespace ddl::state
