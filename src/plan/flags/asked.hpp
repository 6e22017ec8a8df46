// Reading the requested values one after the other, keeping the first error and what turned out to have no effect.
//
// Owned by make_plan() for one call and passed to the steps of the derivation, so that these read as what they decide.
// After an error the steps go on with fallbacks; make_plan() drops their result.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/message.hpp"
#include "base/result.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/flags/requested.hpp"
#include "plan/host_facts.hpp"

namespace ddl::plan {

class Asked {
public:
    explicit Asked(const Requested& requested) : requested_(requested) {
    }

    [[nodiscard]] bool given(Flag flag) const {
        return requested_[flag].has_value();
    }
    [[nodiscard]] bool typed(Flag flag) const {
        return requested_.is_typed(flag);
    }
    [[nodiscard]] bool on(Flag flag) const {
        return requested_.is_on(flag);
    }
    [[nodiscard]] std::string text(Flag flag) const {
        return requested_.text(flag);
    }
    // A variable as the workers will find it: --env and the like go before the launcher's own environment.
    [[nodiscard]] std::string_view variable(std::string_view name, const std::vector<std::string>& environment) const {
        for (auto one = requested_.inherited.rbegin(); one != requested_.inherited.rend(); ++one) {
            if (one->name == name) {
                return one->value;
            }
        }
        return lookup(environment, name).value;
    }
    [[nodiscard]] const std::vector<std::string>& program() const {
        return requested_.program;
    }
    [[nodiscard]] bool says_torchrun() const {
        return requested_.says_torchrun;
    }
    // "--nnodes", or "PET_NNODES" where that is to blame.
    [[nodiscard]] std::string origin(Flag flag) const {
        return given(flag) ? requested_[flag]->origin : spelling(flag);
    }

    // `parse(text)` gives Result<T>; `fallback` where nothing was given or it was bad.
    template <class T, class Parse>
    [[nodiscard]] T value(Flag flag, T fallback, const Parse& parse) {
        if (!given(flag)) {
            return fallback;
        }
        auto result = parse(std::string_view(requested_[flag]->text));
        if (!result) {
            const UserMessage message = message_of(result.error());
            refuse(flag, message.what, message.remedy);
            return fallback;
        }
        return *std::move(result);
    }

    void refuse(Flag flag, const std::string& reason, const std::string& remedy = "") {
        refuse(origin(flag) + ": " + reason, remedy);
    }
    void refuse(std::string line, const std::string& remedy = "") {
        if (!error_) {
            error_ = fail_with_remedy(std::move(line), remedy).error();
        }
    }
    [[nodiscard]] const std::optional<Error>& error() const {
        return error_;
    }

    // Variables are set by operators for every pod alike, so only what was typed is worth a word.
    void note_no_effect(Flag flag, const std::string& detail = "") {
        if (typed(flag)) {
            no_effect_.push_back(spelling(flag) + (detail.empty() ? "" : " " + detail));
        }
    }
    [[nodiscard]] const std::vector<std::string>& no_effect() const {
        return no_effect_;
    }

private:
    const Requested& requested_;
    std::optional<Error> error_;
    std::vector<std::string> no_effect_;
};

}  // namespace ddl::plan
