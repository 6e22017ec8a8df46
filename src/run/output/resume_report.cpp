#include "run/output/resume_report.hpp"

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

}  // namespace

std::string resume_report(const std::vector<wire::ResumeNote>& resumes, bool has_worker_failed,
                          const plan::TypedCommand& command) {
    std::string report;
    for (const wire::ResumeNote& resume : resumes) {
        if (resume.check == wire::ResumeCheck::kDiffered) {
            report += concat({"ddlaunch: warning: ", printable(resume.detail), "\n"});
        }
        if (has_worker_failed && resume.resumes >= 2) {
            report += way_back(resume, command);
        }
    }
    return report;
}

}  // namespace ddl::run
