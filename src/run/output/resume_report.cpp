#include "run/output/resume_report.hpp"

#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "plan/shell_words.hpp"
#include "run/views/view_text.hpp"

namespace ddl::run {
namespace {

std::string way_back(const wire::ResumeNote& resume, const plan::TypedCommand& command) {
    return filled(
        "ddlaunch: the training has started {} times in a row from the snapshot of step {}. If that state is bad, as "
        "after a NaN, go back:\n"
        "ddlaunch:   {}{} {}\n"
        "ddlaunch:   to see all choices: ddlaunch snapshots list {}\n",
        {resume.resumes, resume.step, command.before_resume, printable(resume.earlier_choice),
         printable(command.after_resume), printable(plan::shell_word(resume.directory))});
}

std::string last_few(std::vector<std::string> texts) {
    constexpr std::ptrdiff_t kShown = 3;
    if (const std::ptrdiff_t others = std::ssize(texts) - kShown; others > 1) {
        texts.erase(texts.begin(), texts.begin() + others);
        texts.push_back(
            filled("ddlaunch: likewise for {} earlier trainings; --result-file lists all resumes\n", {others}));
    }
    return join(texts, "");
}

}  // namespace

std::string resume_report(const std::vector<wire::ResumeNote>& resumes, bool has_worker_failed,
                          const plan::TypedCommand& command) {
    std::vector<std::string> warnings;
    std::vector<std::string> ways_back;
    for (const wire::ResumeNote& resume : resumes) {
        if (resume.check == wire::ResumeCheck::kDiffered) {
            warnings.push_back(concat({"ddlaunch: warning: ", printable(resume.detail), "\n"}));
        }
        if (has_worker_failed && resume.resumes >= 2) {
            ways_back.push_back(way_back(resume, command));
        }
    }
    return last_few(std::move(warnings)) + last_few(std::move(ways_back));
}

}  // namespace ddl::run
