// Expected<T, E>: a value or an error. The part of C++23's std::expected that is used here, with the same meaning.
//
// It is written out so that the worker library builds with nothing but a C++20 compiler. Asking for the side that is
// not there is undefined, except that value() aborts.
#pragma once

#include <cassert>
#include <cstdlib>
#include <new>
#include <type_traits>
#include <utility>

namespace ddl {

// An error on its way into an Expected of any value type.
template <class E>
struct unexpected {
    explicit unexpected(const E& reason) : error(reason) {
    }
    explicit unexpected(E&& reason) : error(std::move(reason)) {
    }

    E error;
};

template <class T, class E>
class Expected {
    struct Nothing {
        friend bool operator==(Nothing, Nothing) = default;
    };
    using Value = std::conditional_t<std::is_void_v<T>, Nothing, T>;

public:
    using value_type = T;

    Expected() : value_() {
    }
    Expected(unexpected<E>&& failure) : error_(std::move(failure.error)), has_value_(false) {
    }
    Expected(const unexpected<E>& failure) : error_(failure.error), has_value_(false) {
    }

    // clang-format off
    template <class U = Value>
        requires(!std::is_same_v<std::remove_cvref_t<U>, Expected> && std::is_convertible_v<U, Value>)
    Expected(U&& value) : value_(static_cast<Value>(std::forward<U>(value))) {}

    Expected(const Expected& other) requires std::is_copy_constructible_v<Value> { construct(other); }
    // clang-format on
    Expected(Expected&& other) noexcept {
        construct(std::move(other));
    }
    ~Expected() {
        destroy();
    }

    // By value: what is assigned may be a part of what it replaces.
    Expected& operator=(Expected other) noexcept {
        destroy();
        construct(std::move(other));
        return *this;
    }

    [[nodiscard]] bool has_value() const {
        return has_value_;
    }
    explicit operator bool() const {
        return has_value_;
    }

    Value& operator*() & {
        return *operator->();
    }
    const Value& operator*() const& {
        return *operator->();
    }
    Value&& operator*() && {
        return std::move(*operator->());
    }
    Value* operator->() {
        assert(has_value_);
        return &value_;
    }
    const Value* operator->() const {
        assert(has_value_);
        return &value_;
    }

    Value& value() & {
        return require_value(), value_;
    }
    const Value& value() const& {
        return require_value(), value_;
    }
    Value&& value() && {
        return require_value(), std::move(value_);
    }

    template <class U = Value>
    [[nodiscard]] Value value_or(U&& other) const& {
        return has_value_ ? value_ : static_cast<Value>(std::forward<U>(other));
    }
    template <class U = Value>
    [[nodiscard]] Value value_or(U&& other) && {
        return has_value_ ? std::move(value_) : static_cast<Value>(std::forward<U>(other));
    }

    E& error() & {
        assert(!has_value_);
        return error_;
    }
    const E& error() const& {
        assert(!has_value_);
        return error_;
    }
    E&& error() && {
        return std::move(error());
    }

    bool operator==(const Expected& other) const {
        return has_value_ == other.has_value_ && (has_value_ ? value_ == other.value_ : error_ == other.error_);
    }
    bool operator==(const unexpected<E>& failure) const {
        return !has_value_ && error_ == failure.error;
    }
    template <class U>
    bool operator==(const U& value) const {
        return has_value_ && value_ == value;
    }

private:
    template <class Other>
    void construct(Other&& other) {
        has_value_ = other.has_value_;
        if (has_value_) {
            new (&value_) Value(std::forward<Other>(other).value_);
        } else {
            new (&error_) E(std::forward<Other>(other).error_);
        }
    }

    void destroy() {
        if (has_value_) {
            value_.~Value();
        } else {
            error_.~E();
        }
    }

    void require_value() const {
        if (!has_value_) {
            std::abort();
        }
    }

    union {
        Value value_;
        E error_;
    };
    bool has_value_ = true;
};

}  // namespace ddl
