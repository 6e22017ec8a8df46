// The module ddlaunch-yaml.so: reads YAML by yaml-cpp.
//
// Loaded by run/launch when accelerate's configuration is read, and spoken to through plan/config/yaml_abi.hpp. Tells
// what is in the text; what it means, and how much is too much, is the launcher's to decide.
#include <yaml-cpp/eventhandler.h>
#include <yaml-cpp/yaml.h>

#include <exception>
#include <sstream>
#include <string>

#include "plan/config/yaml_abi.hpp"

namespace {

class Teller {
public:
    explicit Teller(const DdlYamlSink& sink) : sink_(sink) {
    }

    bool tell(const YAML::Node& node) {
        if (node.IsMap() || node.IsSequence()) {
            return sink_.open(sink_.context, line_of(node), node.IsMap() ? 1 : 0) != 0 && tell_items(node) &&
                   sink_.close(sink_.context) != 0;
        }
        const std::string text = node.IsScalar() ? node.Scalar() : std::string();
        const bool in_quotes = node.IsScalar() && node.Tag() != "?";
        return sink_.scalar(sink_.context, line_of(node), in_quotes ? 1 : 0, text.data(), text.size()) != 0;
    }

private:
    static int line_of(const YAML::Node& node) {
        return node.Mark().line + 1;
    }

    bool tell_items(const YAML::Node& node) {
        for (const auto& item : node) {
            if (node.IsSequence()) {
                if (!tell(item)) {
                    return false;
                }
                continue;
            }
            if (!item.first.IsScalar()) {
                sink_.failed(sink_.context, line_of(item.first), "expected a name in front of the colon");
                return false;
            }
            if (!tell(item.first) || !tell(item.second)) {
                return false;
            }
        }
        return true;
    }

    const DdlYamlSink& sink_;
};

// Where the second document begins. YAML::LoadAll() does not come to an end for every text.
class Documents : public YAML::EventHandler {
public:
    explicit Documents(const std::string& text) {
        std::istringstream input(text);
        YAML::Parser parser(input);
        while (count_ < 2 && parser.HandleNextDocument(*this)) {
        }
    }
    [[nodiscard]] bool has_second() const {
        return count_ > 1;
    }
    [[nodiscard]] int line() const {
        return line_;
    }

    void OnDocumentStart(const YAML::Mark& mark) override {
        ++count_;
        line_ = mark.line + 1;
    }
    void OnDocumentEnd() override {
    }
    void OnNull(const YAML::Mark&, YAML::anchor_t) override {
    }
    void OnAlias(const YAML::Mark&, YAML::anchor_t) override {
    }
    void OnScalar(const YAML::Mark&, const std::string&, YAML::anchor_t, const std::string&) override {
    }
    void OnSequenceStart(const YAML::Mark&, const std::string&, YAML::anchor_t, YAML::EmitterStyle::value) override {
    }
    void OnSequenceEnd() override {
    }
    void OnMapStart(const YAML::Mark&, const std::string&, YAML::anchor_t, YAML::EmitterStyle::value) override {
    }
    void OnMapEnd() override {
    }

private:
    int count_ = 0;
    int line_ = 0;
};

void read(const char* text, std::size_t size, const DdlYamlSink* sink) {
    try {
        const std::string whole(text, size);
        const YAML::Node node = YAML::Load(whole);
        const Documents documents(whole);
        if (documents.has_second()) {
            sink->failed(sink->context, documents.line(), "a second YAML document begins here; only one is allowed");
            return;
        }
        Teller(*sink).tell(node);
    } catch (const YAML::Exception& error) {
        sink->failed(sink->context, error.mark.is_null() ? 0 : error.mark.line + 1, error.msg.c_str());
    } catch (const std::exception& error) {
        sink->failed(sink->context, 0, error.what());
    }
}

constexpr DdlYamlModule kModule = {kDdlYamlVersion, read};

}  // namespace

extern "C" __attribute__((visibility("default"))) const void* ddlaunch_yaml_module() {
    return &kModule;
}
