// The only file of plan that knows nlohmann's parser. It tells where an error is, but not where a value is: so the
// lines are counted while it reads.
#include <iterator>

#include <nlohmann/json.hpp>

#include "plan/config/config_builder.hpp"
#include "plan/config/readable_text.hpp"
#include "plan/launchers/python_numbers.hpp"

namespace ddl::plan {

namespace {

using nlohmann::json;

class CountingIterator {
public:
    using iterator_category = std::input_iterator_tag;
    using value_type = char;
    using difference_type = std::ptrdiff_t;
    using pointer = const char*;
    using reference = const char&;

    CountingIterator(const char* at, int* line) : at_(at), line_(line) {
    }
    reference operator*() const {
        return *at_;
    }
    CountingIterator& operator++() {
        *line_ += *at_ == '\n' ? 1 : 0;
        ++at_;
        return *this;
    }
    friend bool operator==(const CountingIterator& a, const CountingIterator& b) {
        return a.at_ == b.at_;
    }
    friend bool operator!=(const CountingIterator& a, const CountingIterator& b) {
        return a.at_ != b.at_;
    }

private:
    const char* at_;
    int* line_;
};

class Listener : public nlohmann::json_sax<json> {
public:
    Listener(ConfigBuilder& builder, const std::string& text, const int& line)
        : builder_(builder), text_(text), line_(line) {
    }

    bool null() override {
        return builder_.add(plain_scalar("null"), line_);
    }
    bool boolean(bool value) override {
        return builder_.add(plain_scalar(value ? "true" : "false"), line_);
    }
    bool number_integer(number_integer_t value) override {
        return builder_.add(plain_scalar(std::to_string(value)), line_);
    }
    bool number_unsigned(number_unsigned_t value) override {
        return builder_.add(plain_scalar(std::to_string(value)), line_);
    }
    bool number_float(number_float_t value, const string_t& written) override {
        ConfigNode node = text_scalar(written);
        node.kind = ConfigNode::Kind::kDecimal;
        node.text = python_decimal(value);
        return builder_.add(std::move(node), line_);
    }
    bool string(string_t& value) override {
        return builder_.add(text_scalar(value), line_);
    }
    bool binary(binary_t& /*value*/) override {
        return false;  // JSON as text has none
    }
    bool start_object(std::size_t /*size*/) override {
        return builder_.open(ConfigNode::Kind::kMap, line_);
    }
    bool start_array(std::size_t /*size*/) override {
        return builder_.open(ConfigNode::Kind::kList, line_);
    }
    bool key(string_t& name) override {
        return builder_.key(name, line_);
    }
    bool end_object() override {
        return builder_.close();
    }
    bool end_array() override {
        return builder_.close();
    }
    bool parse_error(std::size_t /*position*/, const std::string& /*token*/,
                     const nlohmann::detail::exception& error) override {
        const std::string why = error.what();
        return builder_.stop(line_, "not JSON: " + why.substr(why.find("] ") + 2) + odd_line(text_));
    }

private:
    ConfigBuilder& builder_;
    const std::string& text_;
    const int& line_;
};

}  // namespace

Result<ConfigNode> read_json(std::string_view text, const std::string& file) {
    ConfigBuilder builder(file);
    if (text.size() > kMaxConfigBytes) {
        builder.stop(0, kTooLong);
        return builder.take();
    }
    const std::string plain = with_plain_line_ends(text);
    int line = 1;
    Listener listener(builder, plain, line);
    json::sax_parse(CountingIterator(plain.data(), &line), CountingIterator(plain.data() + plain.size(), &line),
                    &listener);
    return builder.take();
}

}  // namespace ddl::plan
