#include "plan/placeholders.hpp"

#include <strings.h>

#include "base/text.hpp"
#include "plan/worker_environment.hpp"

namespace ddl::plan {

namespace {

std::string placeholder_of(const Variable& variable) {
    return std::string(kPlaceholderStart) + variable.name + "}";
}

}  // namespace

std::string fill_placeholders(std::string text, const std::vector<Variable>& values) {
    for (std::size_t at = text.find(kPlaceholderStart); at != std::string::npos;) {
        std::size_t done = 1;
        for (const Variable& variable : values) {
            if (const std::string name = placeholder_of(variable); text.compare(at, name.size(), name) == 0) {
                text.replace(at, name.size(), variable.value);
                done = variable.value.size();
                break;
            }
        }
        at = text.find(kPlaceholderStart, at + done);
    }
    return text;
}

std::vector<std::string> fill_placeholders(std::vector<std::string> texts, const std::vector<Variable>& values) {
    for (std::string& text : texts) {
        text = fill_placeholders(std::move(text), values);
    }
    return texts;
}

void note_unfilled_placeholders(LaunchPlan& plan) {
    const std::vector<Variable> values = place_variables(plan, {});
    std::vector<std::string> texts = plan.program.argv;
    for (const Variable& given : plan.inherited_environment) {
        texts.push_back(given.value);
        for (const Variable& meant : values) {
            if (::strcasecmp(given.value.c_str(), ("${" + meant.name + "}").c_str()) == 0) {
                plan.notes.push_back(given.name + " gets the text " + given.value + "; for each worker's value write " +
                                     placeholder_of(meant));
            }
        }
    }
    for (const std::string& text : fill_placeholders(std::move(texts), values)) {
        if (const std::size_t at = text.find(kPlaceholderStart); at != std::string::npos) {
            const std::size_t end = text.find_first_of("} ", at);
            plan.notes.push_back(printable(text.substr(at, end == std::string::npos ? end : end + 1 - at)) +
                                 " is passed on unchanged; name a variable of the round, as in ${ddlaunch.RANK}");
        }
    }
}

}  // namespace ddl::plan
