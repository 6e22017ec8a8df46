// How the ranks of a node share the copying of the replicated part: the first rank lends them slices of its buffer.
//
// The lender listens on one socket for each slice. A rank that connects gets the file and the positions of its copies.
// It answers with one byte when it writes no more: whether its program has confirmed the copy. The lender copies every
// slice that nobody has asked for, so no rank depends on another's help. The connection stays open for as long as the
// borrower may keep the pages mapped and pinned. Each object serves one thread at a time.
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
    // Offers all slices but the first. `name` is known only to the ranks that have the same state to copy.
    SliceLender(const std::string& name, int file, const std::vector<CopyPlan>& slices);
    SliceLender(const SliceLender&) = delete;
    SliceLender& operator=(const SliceLender&) = delete;
    ~SliceLender();  // tells the borrowers to give up the pages

    void serve();  // answers the ranks that ask, without blocking
    // Ends the offer of a slice that is not lent, and returns it for the caller to copy.
    [[nodiscard]] std::optional<CopyPlan> withdraw_offer();
    // Ends all offers. True: every borrower has confirmed its slice. False: one may still write into the file.
    [[nodiscard]] bool await_borrowers(const std::atomic<bool>& is_cancelled);

private:
    struct Offer {
        CopyPlan slice;
        os::Fd listener;  // none if the socket could not be made
    };

    [[nodiscard]] bool lend(const Offer& offer);

    int file_;
    std::vector<Offer> offers_;
    std::vector<os::Fd> borrowers_;
};

class SliceBorrower {
public:
    // Asks until the slice is lent or refused, or until `gives_up`. Sets the positions in `slice`, and returns where
    // to copy it. Null: the lender copies it. Throws CheckpointError. After either result, call answer().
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
    std::vector<Loan> loans_;  // one for each buffer of the lender
};

}  // namespace ddl::state
