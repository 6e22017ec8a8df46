"""Holds the verdicts on generated resumes against the truth, which their program prints as a line of JSON each."""
import collections
import json
import re

VERDICTS = {"was exact": "exact", "was equal": "rounding", "differs": "differed", "could not": "unchecked",
            "is only partly": "unchecked"}


def truth_of(case):
    """Returns what has happened, and the verdicts that may be given. A slight fault looks like rounding."""
    has_fault = case["left_out"] or case["spoilt"]
    if not case["differs"]:
        return ("fault without effect", {"exact", "unchecked"}) if has_fault else ("same bits", {"exact"})
    if not has_fault:  # a sample may miss the few elements that were rounded otherwise
        return "reordered", {"exact", "rounding", "unchecked"}
    return "fault, reordered" if case["order"] else "fault", {"rounding", "differed", "unchecked"}


def cases_and_lines(job):
    """Each line comes as the words that name its verdict, and the rest."""
    cases = [json.loads(line) for line in job.out.splitlines()]
    return cases, re.findall(rf"the resume from step \d+ ({'|'.join(VERDICTS)})(.*)", job.err)[:len(cases)]


def check_verdicts(job):
    """Also prints the counts, which pytest shows with -rA."""
    cases, lines = cases_and_lines(job)
    counts, wrong = collections.defaultdict(collections.Counter), []
    for case, (words, rest) in zip(cases, lines, strict=True):
        truth, allowed = truth_of(case)
        counts[truth][VERDICTS[words]] += 1
        if VERDICTS[words] not in allowed:
            wrong.append(f"{case}: {words}{rest}")
        elif truth.startswith("fault") and VERDICTS[words] == "rounding":
            print("taken for rounding:", case)
    for truth, verdicts in sorted(counts.items()):
        print(f"{truth:21}", *(f"{verdicts[one]:4} {one}" for one in dict.fromkeys(VERDICTS.values())))
    assert cases and not wrong, "\n".join(wrong)
    # A check that never decides would pass so far.
    assert 2 * counts["fault"]["differed"] > counts["fault"].total()
    assert 4 * counts["reordered"]["unchecked"] <= counts["reordered"].total()


def check_noisy_verdicts(job):
    """Under noise, no right resume differs, and each faulty one does. Also prints the counts."""
    counts, wrong = collections.defaultdict(collections.Counter), []
    for case, (words, rest) in zip(*cases_and_lines(job), strict=True):
        fault = f"{case['left_out']} left out" if case["left_out"] else case["spoilt"] and f"{case['spoilt']} spoilt"
        counts[case["model"], fault or "right"][VERDICTS[words]] += 1
        if (VERDICTS[words] == "differed") != bool(fault):
            wrong.append(f"{case}: {words}{rest}")
    for (model, fault), verdicts in sorted(counts.items()):
        print(f"{model:17}{fault:19}", *(f"{verdicts[one]:4} {one}" for one in dict.fromkeys(VERDICTS.values())))
    assert counts and not wrong, "\n".join(wrong)
