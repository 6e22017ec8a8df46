#include "run/output/resume_report.hpp"

#include <algorithm>

#include "plan/shell_words.hpp"
#include "run/views/view_text.hpp"

namespace ddl::run {
namespace {

constexpr std::ptrdiff_t kShownTrainings = 3;

UserMessage reminder_of(const wire::ResumeNote& resume) {
    return {filled("the resume from step {} differs from the run before it, so results may be wrong (see above)",
                   {resume.step})};
}

ReportLines way_back(const wire::ResumeNote& resume, const plan::TypedCommand& command) {
    return {
        {.message = {filled("the training has started {} times in a row from the snapshot of step {}. If that state "
                            "is bad, as after a NaN, go back:",
                            {resume.resumes, resume.step})}},
        {.depth = ReportLine::Depth::kDetail,
         .message = {filled("{}{} {}", {command.before_resume, resume.earlier_choice, command.after_resume})},
         .is_command = true},
        {ReportLine::Depth::kDetail,
         {"to see all choices: ddlaunch snapshots list " + plan::shell_word(resume.directory)}}};
}

void add_last_few(ReportLines& report, const std::vector<ReportLines>& of_trainings) {
    const std::ptrdiff_t others = std::ssize(of_trainings) - kShownTrainings;
    for (auto lines = of_trainings.begin() + (others > 1 ? others : 0); lines != of_trainings.end(); ++lines) {
        report.insert(report.end(), lines->begin(), lines->end());
    }
    if (others > 1) {
        report.push_back(
            {.message = {filled("likewise for {} earlier trainings; --result-file lists all resumes", {others})}});
    }
}

}  // namespace

ReportLines resume_report(const std::vector<wire::ResumeNote>& resumes, const std::vector<UserMessage>& unseen,
                          bool has_worker_failed, const plan::TypedCommand& command) {
    std::vector<ReportLines> warnings;
    std::vector<ReportLines> ways_back;
    for (const wire::ResumeNote& resume : resumes) {
        if (resume.check == wire::ResumeCheck::kDiffered) {
            const auto verdict = std::ranges::find(unseen, resume.detail, &UserMessage::line);
            warnings.push_back(
                {{.message = verdict != unseen.end() ? *verdict : reminder_of(resume), .level = LogLevel::kWarning}});
        } else if (has_worker_failed && resume.resumes >= 2) {
            ways_back.push_back(way_back(resume, command));
        }
    }
    ReportLines report;
    add_last_few(report, warnings);
    add_last_few(report, ways_back);
    return report;
}

}  // namespace ddl::run
