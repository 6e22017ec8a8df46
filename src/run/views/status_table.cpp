#include "run/views/status_table.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <numeric>
#include <utility>

#include "base/message_layout.hpp"
#include "base/node_list.hpp"
#include "base/plural.hpp"
#include "base/text.hpp"
#include "core/stacks/traces.hpp"
#include "os/wall_clock.hpp"
#include "run/views/account_text.hpp"
#include "run/views/rank_text.hpp"
#include "run/views/view_text.hpp"

namespace ddl::run {
namespace {

constexpr std::string_view kBold = "1";
constexpr std::string_view kDim = "2";
constexpr std::string_view kRed = "1;31";
constexpr std::string_view kGreen = "32";
constexpr std::string_view kYellow = "33";
constexpr std::size_t kFactColumn = 10;
constexpr std::size_t kShownHappenings = 8;

enum Column : std::uint8_t {
    kNode,
    kAddress,
    kRank,
    kPid,
    kState,
    kFailures,
    kCpu,
    kMemory,
    kGpu,
    kGpuMemory,
    kWaits,
    kLastOutput,
    kStep,
    kStepRate,
    kSection,
    kSectionMeans,
    kNodeRank,
    kColumns
};
constexpr std::array<const char*, kColumns> kHeadings = {
    "NODE",    "ADDRESS", "RANK",        "PID",  "STATE",   "NODE FAILURES", "CPU",        "MEM",      "GPU",
    "GPU MEM", "WAITS",   "LAST OUTPUT", "STEP", "STEPS/S", "SECTION",       "MEAN TIMES", "NODE RANK"};

struct TableRow {
    std::array<std::string, kColumns> cells;
    std::string_view state_colour;
    const wire::RankStatus* rank = nullptr;
};

std::string_view colour_of(wire::RankState state) {
    using State = wire::RankState;
    return state == State::kFailed ? kRed : state == State::kRunning || state == State::kFinished ? kGreen : kYellow;
}

std::string_view colour_of(wire::NodeState state) {
    using State = wire::NodeState;
    if (state == State::kRunning || state == State::kFinished) {
        return kGreen;
    }
    return state == State::kLost ? kRed : state == State::kSpare || state == State::kLeft ? kDim : kYellow;
}

std::string_view colour_of(wire::JobState state) {
    return state == wire::JobState::kNoCoordinator ? kRed : state == wire::JobState::kRunning ? kGreen : kYellow;
}

std::string_view colour_of(wire::EventKind kind) {
    const bool is_odd =
        kind == wire::EventKind::kRestart || kind == wire::EventKind::kStandstill || kind == wire::EventKind::kWarning;
    return is_odd ? kYellow : is_failure(kind) || kind == wire::EventKind::kWriteFailed ? kRed : "";
}

std::string_view colour_of(wire::Pace pace) {
    return pace == wire::Pace::kHung ? kRed : pace == wire::Pace::kEven ? kGreen : kYellow;
}

template <class Kind>
std::string words_for(Kind kind) {
    std::string words(name_of(kind));
    std::replace(words.begin(), words.end(), '_', ' ');
    return words;
}

// Builds the output line by line from coloured pieces of text. add() cuts a piece off at the terminal's right edge.
class Screen {
public:
    explicit Screen(const TableStyle& style) : style_(style) {
    }
    Screen& add(std::string_view piece, std::string_view colour = {}) {
        std::string shown = plain_text(piece);
        if (style_.width > 0) {
            shown = cut_to_columns(shown, style_.width - std::min(column_, style_.width));
        }
        column_ += columns_of(shown);
        text_ += painted(shown, colour);
        return *this;
    }
    // Adds text without cutting it off. Words that do not fit wrap to the next line, aligned with the first word.
    Screen& add_whole(std::string_view words, std::string_view colour = {}) {
        const std::size_t indent = column_;
        const std::string plain = plain_text(words);
        for (const std::string_view word : split(plain, ' ')) {
            if (column_ > indent && style_.width > 0 && column_ + 1 + columns_of(word) > style_.width) {
                end_line();
            }
            move_to(column_ > indent ? column_ + 1 : indent);
            text_ += painted(word, colour);
            column_ += columns_of(word);
        }
        return *this;
    }
    void move_to(std::size_t column) {
        column = std::max(column_, style_.width > 0 ? std::min(column, style_.width) : column);
        text_.append(column - column_, ' ');
        column_ = column;
    }
    void end_line() {
        text_ += '\n';
        column_ = 0;
        ++lines_;
    }
    void add_stack(std::string_view heading, const wire::Stack& stack, std::size_t indent) {
        if (!heading.empty()) {
            move_to(indent);
            add(heading, kDim).add(":", kDim).end_line();
        }
        for (const std::string& line : stack_lines(stack.frames)) {
            move_to(indent + 2);
            add_whole(line).end_line();
        }
    }
    // Adds a line with a label and its text, unless the text is empty. Long text is wrapped, or cut off if the height
    // is limited.
    void add_fact(std::string_view name, std::string_view text, std::string_view colour = {},
                  std::string_view name_colour = kDim) {
        if (!text.empty()) {
            add(name, name_colour).move_to(kFactColumn);
            (style_.height == 0 ? add_whole(text, colour) : add(text, colour)).end_line();
        }
    }
    void add_long_fact(std::string_view name, std::string_view text, std::string_view name_colour) {
        add_fact(name, text, {}, name_colour);
    }
    [[nodiscard]] const TableStyle& style() const {
        return style_;
    }
    [[nodiscard]] std::size_t lines() const {
        return lines_;
    }
    [[nodiscard]] const std::string& text() const {
        return text_;
    }

private:
    [[nodiscard]] std::string painted(std::string_view text, std::string_view colour) const {
        return ddl::painted(colour, text, {.has_colour = style_.colour});
    }

    const TableStyle& style_;
    std::string text_;
    std::size_t column_ = 0;
    std::size_t lines_ = 0;
};

// The least and the greatest of some numbers.
struct NumberRange {
    std::int64_t least = INT64_MAX;
    std::int64_t most = INT64_MIN;

    void take_steps(const wire::NodeStatus& node) {
        for (const wire::RankStatus& rank : node.ranks) {
            least = std::min(least, rank.step.value_or(least));
            most = std::max(most, rank.step.value_or(most));
        }
    }
    [[nodiscard]] std::string text() const {
        return filled(least > most ? "" : least == most ? "{}" : "{}-{}", {least, most});
    }
};

std::string duration_text(Duration time) {
    return span_text(time / std::chrono::milliseconds(1));
}

// Returns the time since the rank's last output. It is unknown if the rank's stdout does not pass through the agent.
std::optional<Duration> known_silence(const wire::RankStatus& rank) {
    return rank.stdout_seen ? rank.silent_for : std::nullopt;
}

bool is_suspected(const wire::RankStatus& rank, const wire::Diagnosis& found) {
    return rank.state == wire::RankState::kRunning && std::ranges::binary_search(found.ranks, rank.rank);
}

bool is_stalled(const wire::JobStatus& status) {
    return status.standstill && !status.standstill->are_working;
}

bool is_stuck(const wire::RankStatus& rank, const wire::JobStatus& status) {
    return rank.state == wire::RankState::kRunning && is_stalled(status) &&
           std::ranges::binary_search(status.standstill->ranks, rank.rank);
}

std::string failures_cell(const wire::JobStatus& status, const wire::NodeStatus& node) {
    if (!status.account) {
        return "";
    }
    const auto found = std::ranges::find(status.account->nodes, node.name, &wire::NodeFailures::name);
    return found == status.account->nodes.end() ? ""
                                                : filled(found->excluded ? "{}, excluded" : "{}", {found->failures});
}

bool is_in_round(const wire::NodeStatus& node) {
    return node.group_rank >= 0 && !node.is_gone();
}

// Fills in the cells that describe the node, which appear only in the node's first row.
void add_node_cells(TableRow& row, const wire::NodeStatus& node, const wire::JobStatus& status) {
    row.cells[kAddress] = node.address;
    row.cells[kFailures] = failures_cell(status, node);
    if (status.nodes.size() > 1 && is_in_round(node)) {
        row.cells[kNodeRank] = std::to_string(node.group_rank);
    }
}

TableRow rank_row(const wire::NodeStatus& node, const wire::RankStatus& rank, const wire::JobStatus& status) {
    TableRow row;
    row.cells[kNode] = node.name;
    row.cells[kRank] = std::to_string(rank.rank);
    row.cells[kPid] = std::to_string(rank.pid);
    const int code = rank.exit_code.value_or(0);
    row.cells[kState] = filled(code == 0 ? "{}" : "{} ({})", {name_of(rank.state), code});
    row.state_colour = colour_of(rank.state);
    if (is_suspected(rank, status.diagnosis)) {
        row.cells[kState] = name_of(status.diagnosis.pace);
        row.state_colour = colour_of(status.diagnosis.pace);
    } else if (is_stuck(rank, status)) {
        row.cells[kState] = "stuck";
        row.state_colour = kRed;
    }
    if (rank.usage) {
        row.cells[kCpu] = percent_cell(rank.usage->cpu_percent);
        row.cells[kMemory] = memory_cell(rank.usage->memory_bytes);
        row.cells[kGpu] = percent_cell(rank.usage->gpu_percent);
        row.cells[kGpuMemory] = memory_cell(rank.usage->gpu_memory_bytes);
    }
    row.cells[kWaits] = rank.profile ? sample_share_cell(*rank.profile, rank.profile->waiting) : "";
    row.cells[kStepRate] = rate_cell(rank.steps_per_second);
    row.cells[kSectionMeans] = section_means_cell(rank);
    row.cells[kLastOutput] = known_silence(rank) ? duration_text(*rank.silent_for) + " ago" : "";
    row.cells[kStep] = rank.step ? std::to_string(*rank.step) : "";
    row.cells[kSection] = rank.section;
    if (rank.section_for) {
        row.cells[kSection] +=
            filled(rank.section.empty() ? "heartbeat {} ago" : " for {}", {duration_text(*rank.section_for)});
    }
    row.rank = &rank;
    return row;
}

TableRow node_row(const wire::NodeStatus& node, const wire::JobStatus& status) {
    TableRow row;
    row.cells[kNode] = node.name;
    add_node_cells(row, node, status);
    if (node.base_rank >= 0) {
        row.cells[kRank] = NumberRange{node.base_rank, std::int64_t{node.base_rank} + node.workers - 1}.text();
    }
    const bool is_known = node.answered || node.is_gone();
    row.cells[kState] = is_known ? name_of(node.state) : "no answer";
    row.state_colour = is_known ? colour_of(node.state) : kRed;
    std::optional<Duration> silent;
    for (const wire::RankStatus& rank : node.ranks) {
        silent = std::max(silent, known_silence(rank));
        if (rank.state == wire::RankState::kFailed || rank.state == wire::RankState::kStopped) {
            row.cells[kState] = filled("{}: rank {}", {name_of(rank.state), rank.rank});
            row.state_colour = colour_of(rank.state);
        } else if (is_suspected(rank, status.diagnosis)) {
            row.cells[kState] = filled("{}: rank {}", {name_of(status.diagnosis.pace), rank.rank});
            row.state_colour = colour_of(status.diagnosis.pace);
        } else if (is_stuck(rank, status)) {
            row.cells[kState] = filled("stuck: rank {}", {rank.rank});
            row.state_colour = kRed;
        }
    }
    row.cells[kLastOutput] = silent ? duration_text(*silent) + " ago" : "";
    NumberRange steps;
    steps.take_steps(node);
    row.cells[kStep] = steps.text();
    return row;
}

std::vector<TableRow> table_rows(const wire::JobStatus& status, std::size_t room) {
    std::vector<TableRow> rows;
    for (const wire::NodeStatus& node : status.nodes) {
        const std::size_t first = rows.size();
        for (const wire::RankStatus& rank : node.ranks) {
            rows.push_back(rank_row(node, rank, status));
        }
        if (node.ranks.empty()) {
            rows.push_back(node_row(node, status));
        }
        add_node_cells(rows[first], node, status);
    }
    if (rows.size() <= room) {
        return rows;
    }
    rows.clear();
    for (const bool healthy : {false, true}) {
        for (const wire::NodeStatus& node : status.nodes) {
            if (TableRow row = node_row(node, status);
                (row.state_colour == kGreen && row.cells[kFailures].empty()) == healthy) {
                rows.push_back(std::move(row));
            }
        }
    }
    return rows;
}

// Draws the stacks in which the rank was sampled. Each stack is drawn in full only once, and later ranks refer to it.
// `first_ranks` maps a place's id to the rank under which its stack was drawn.
void draw_places(Screen& screen, const wire::RankStatus& rank, std::map<std::string, int>& first_ranks) {
    if (!rank.profile) {
        return;
    }
    for (const wire::SampledPlace& place : rank.profile->places) {
        const std::string share = sample_share_cell(*rank.profile, place.samples);
        const std::string heading = filled("{} {} of the time in", {place.waits ? "waits" : "works", share});
        const wire::Frames frames = without_wrappers(place.stack.frames);
        if (const auto [first, is_new] = first_ranks.try_emplace(place.id, rank.rank); is_new || frames.empty()) {
            screen.add_stack(heading, place.stack, 2);
        } else {
            screen.move_to(2);
            screen.add(filled("{} {}, like rank {}", {heading, frames.front().function, first->second}), kDim);
            screen.end_line();
        }
    }
}

void draw_stacks(Screen& screen, const wire::JobStatus& status) {
    std::vector<wire::Trace> groups;
    for (const wire::NodeStatus& node : status.nodes) {
        for (const wire::RankStatus& rank : node.ranks) {
            if (rank.stack != wire::Stack{}) {
                core::merge(groups, {.ranks = {rank.rank}, .stack = rank.stack});
            }
        }
    }
    core::put_odd_ones_first(groups);
    for (const wire::Trace& group : groups) {
        screen.end_line();
        screen.add_whole(core::heading_of(group) + ":").end_line();
        screen.add_stack("", group.stack, 0);
    }
}

// Returns each column's width with the gap after it, or 0 if it is empty throughout. If the terminal is too narrow,
// the least important columns also get 0, and their headings are added to `left_out`.
std::array<std::size_t, kColumns> column_widths(const std::vector<TableRow>& rows, std::size_t limit,
                                                std::vector<std::string>& left_out) {
    constexpr std::size_t kGap = 2;
    std::array<std::size_t, kColumns> widths{};
    for (std::size_t column = 0; column < kColumns; ++column) {
        for (const TableRow& row : rows) {
            widths[column] = std::max(widths[column], columns_of(plain_text(row.cells[column])));
        }
        widths[column] = widths[column] == 0 ? 0 : std::max(widths[column], columns_of(kHeadings[column])) + kGap;
    }
    for (const Column column :
         {kNodeRank, kAddress, kSectionMeans, kFailures, kMemory, kGpuMemory, kStepRate, kLastOutput, kSection}) {
        if (limit > 0 && std::reduce(widths.begin(), widths.end()) > limit + kGap &&
            std::exchange(widths[column], 0) > 0) {
            left_out.emplace_back(kHeadings[column]);
        }
    }
    return widths;
}

void draw_rows(Screen& screen, const std::vector<TableRow>& rows, std::size_t room) {
    std::vector<std::string> left_out;
    const std::array<std::size_t, kColumns> widths = column_widths(rows, screen.style().width, left_out);
    std::array<std::size_t, kColumns + 1> starts{};
    for (std::size_t column = 0; column < kColumns; ++column) {
        starts[column + 1] = starts[column] + widths[column];
        if (widths[column] > 0) {
            screen.move_to(starts[column]);
            screen.add(kHeadings[column], kBold);
        }
    }
    screen.end_line();
    const std::size_t shown = rows.size() <= room ? rows.size() : room - 1;
    std::map<std::string, int> first_ranks;
    for (std::size_t i = 0; i < shown; ++i) {
        const bool repeats = i > 0 && rows[i - 1].cells[kNode] == rows[i].cells[kNode];
        for (std::size_t column = 0; column < kColumns; ++column) {
            if (const std::string& cell = rows[i].cells[column]; !cell.empty() && widths[column] > 0) {
                screen.move_to(starts[column]);
                screen.add(cell, column == kState      ? rows[i].state_colour
                                 : column == kFailures ? kRed
                                 : column != kNode     ? ""
                                 : repeats             ? kDim
                                                       : kBold);
            }
        }
        screen.end_line();
        if (rows[i].rank != nullptr && screen.style().places) {
            draw_places(screen, *rows[i].rank, first_ranks);
        }
    }
    if (shown < rows.size()) {
        screen.add(filled("and {} more nodes", {rows.size() - shown}), kDim).end_line();
    }
    if (!left_out.empty() && screen.style().height == 0) {
        screen.add_whole("A wider window also shows " + join(left_out, ", ") + ".", kDim).end_line();
    }
}

std::string round_summary(const wire::JobStatus& status) {
    const int own_round = status.rounds.empty() ? 0 : status.rounds.back().round;
    const std::int64_t round = std::max(status.account ? status.account->rounds : 0, own_round);
    if (status.state == wire::JobState::kNoCoordinator) {
        return filled("showing only this node; its last round was {}", {round});
    }
    std::int64_t nodes = 0;
    std::int64_t running = 0;
    for (const wire::NodeStatus& node : status.nodes) {
        nodes += is_in_round(node) ? 1 : 0;
        for (const wire::RankStatus& rank : node.ranks) {
            running += rank.state == wire::RankState::kRunning ? 1 : 0;
        }
    }
    return filled("round {}, {} of {} running on {}",
                  {round, running, counted_text(status.world_size, "rank"), counted_text(nodes, "node")});
}

// Returns the median steps per second of the ranks that report a rate, or "" if none does.
std::string pace_text(const wire::JobStatus& status) {
    std::vector<double> rates;
    for (const wire::NodeStatus& node : status.nodes) {
        for (const wire::RankStatus& rank : node.ranks) {
            if (rank.steps_per_second && *rank.steps_per_second >= 0) {
                rates.push_back(*rank.steps_per_second);
            }
        }
    }
    std::ranges::sort(rates);
    return rates.empty() ? "" : rate_cell(rates[(rates.size() - 1) / 2]) + " steps/s";
}

std::string restarts_text(const wire::JobStatus& status) {
    if (status.max_restarts == 0 && status.restart_count == 0) {
        return "0 of 0 allowed: a failed worker ends the job (--max-restarts)";
    }
    if (!status.restart_window) {
        return filled("{} of {} allowed", {status.restart_count, status.max_restarts});
    }
    return filled(
        "{} of {} allowed in the last {}, {} in total",
        {status.restarts_in_window, status.max_restarts, duration_text(*status.restart_window), status.restart_count});
}

void draw_account(Screen& screen, const wire::JobStatus& status) {
    if (!status.account || (status.account->rounds < 2 && status.account->nodes.empty() &&
                            status.account->standstill == Duration::zero())) {
        return;
    }
    std::string_view name = "account";
    for (const std::string& line : account_lines(*status.account)) {
        screen.add_long_fact(std::exchange(name, ""), line, kDim);
    }
    for (const wire::NodeFailures& node : status.account->nodes) {
        const bool is_here = std::ranges::any_of(
            status.nodes, [&node](const wire::NodeStatus& one) { return one.name == node.name && !one.is_gone(); });
        if (node.in_a_row >= 2 && !node.excluded && is_here && status.nodes.size() > 1) {
            screen.add_long_fact("suspect",
                                 filled("{} caused the last {} failures; to remove it: ddlaunch drain {}",
                                        {node.name, node.in_a_row, node.name}),
                                 kRed);
        }
    }
}

void draw_findings(Screen& screen, const wire::JobStatus& status) {
    constexpr int kMostShown = 8;
    int shown = 0;
    for (const wire::Finding& finding : status.findings) {
        if (finding.holds && shown++ < kMostShown) {
            screen.add_long_fact("finding", finding.message().line(), kRed);
        }
    }
    if (status.account) {
        for (const std::string& line : cost_lines(status.findings, status.account->total)) {
            screen.add_long_fact("cost", line, kDim);
        }
    }
}

void draw_diagnosis(Screen& screen, const wire::Diagnosis& found) {
    if (found.text.empty()) {
        return;
    }
    screen.add_long_fact(found.pace == wire::Pace::kUnknown ? "unclear" : name_of(found.pace), found.text,
                         colour_of(found.pace));
    if (!found.stack.frames.empty()) {
        const wire::Stack shown =
            screen.style().height == 0 ? found.stack : wire::Stack{{without_wrappers(found.stack.frames).front()}};
        screen.add_stack(found.ranks.empty() ? "every sampled rank spends most of its time in"
                                             : filled("rank {} spends that time in", {found.ranks.front()}),
                         shown, kFactColumn);
    }
}

// A failed write is shown until all nodes have written a later snapshot.
void draw_failed_write(Screen& screen, const wire::JobStatus& status, Duration disk_age) {
    const auto last = std::ranges::find(status.history.rbegin(), status.history.rend(), wire::EventKind::kWriteFailed,
                                        &wire::JobEvent::event);
    if (last != status.history.rend() && status.time_ms - last->time_ms < disk_age / std::chrono::milliseconds(1)) {
        screen.add_long_fact("disk", filled("{}: {}", {last->host, last->text}), kRed);
    }
}

void draw_summary(Screen& screen, const wire::JobStatus& status) {
    screen.add("job " + status.job_id, kBold).add("  ");
    const bool has_hung = status.diagnosis.pace == wire::Pace::kHung;
    if (status.state == wire::JobState::kRunning && (has_hung || is_stalled(status))) {
        screen.add(has_hung ? "hung" : "stalled", kRed);
    } else {
        screen.add(words_for(status.state), colour_of(status.state));
    }
    screen.add(filled(", started {} ago", {span_text(status.time_ms - status.began_ms)})).end_line();
    screen.add_fact("program", status.program);
    screen.add_fact("now", status.generation > 0 ? round_summary(status) : "");
    screen.add_fact("pace", pace_text(status));
    screen.add_fact("limit", status.time_left ? duration_text(*status.time_left) + " left" : "");
    screen.add_fact("waiting", status.waiting, kYellow);
    if (status.standstill) {
        screen.add_long_fact("stalled", wire::standstill_text(*status.standstill),
                             status.standstill->are_working ? kYellow : kRed);
    }
    if (status.snapshot) {
        const auto& [step, age, disk_step, write_time] = *status.snapshot;
        std::string text = filled("step {}, {} ago; ", {step, duration_text(age)});
        text += disk_step ? filled("step {} is on disk", {*disk_step}) : "none is on disk yet";
        text += write_time ? "; a write takes " + duration_text(*write_time) : "";
        screen.add_fact("snapshot", text);
    }
    if (status.at_risk) {
        const auto& [steps, time, disk_age] = *status.at_risk;
        screen.add_fact("at risk", filled("a fault now would lose {} ({}){}",
                                          {counted_text(steps, "step"), duration_text(time),
                                           status.snapshot ? "" : "; there is no snapshot yet"}));
        draw_failed_write(screen, status, disk_age.value_or(Duration()));
    }
    screen.add_fact("restarts", restarts_text(status));
    screen.add_fact("resized", status.resized_to ? "to " + counted_text(*status.resized_to, "node") : "");
    std::vector<std::string> lost;
    std::vector<std::string> leaving;
    for (const wire::NodeStatus& node : status.nodes) {
        if (node.state == wire::NodeState::kLost || node.state == wire::NodeState::kLeaving) {
            (node.state == wire::NodeState::kLost ? lost : leaving).push_back(node.name);
        }
        if (node.coordinator && !status.endpoint.empty()) {
            screen.add_fact("endpoint",
                            filled(status.store.empty() ? "{}, coordinator {}" : "{}, coordinator {}, store {}",
                                   {status.endpoint, node.name, status.store}));
        }
    }
    screen.add_fact("logs", status.nodes.empty() ? "" : status.nodes.front().logs);
    screen.add_fact("lost", node_list_text(lost), kRed);
    screen.add_fact("leaving", node_list_text(leaving), kYellow);
    draw_account(screen, status);
    draw_findings(screen, status);
    draw_diagnosis(screen, status.diagnosis);
    screen.end_line();
}

void draw_history(Screen& screen, const wire::JobStatus& status, std::size_t most, bool whole) {
    std::vector<const wire::JobEvent*> notable;
    for (const wire::JobEvent& one : status.history) {
        const bool routine = one.event == wire::EventKind::kWaiting || one.event == wire::EventKind::kRoundStopping ||
                             (one.event == wire::EventKind::kNodeJoined && one.generation == 0);
        // Every round may repeat the same warning, so show only its latest occurrence.
        if (one.event == wire::EventKind::kWarning) {
            std::erase_if(notable, [&one](const wire::JobEvent* earlier) { return earlier->text == one.text; });
        }
        if (!routine) {
            notable.push_back(&one);
        }
    }
    if (notable.empty()) {
        return;
    }
    screen.end_line();
    screen.add("TIME      ROUND  EVENT", kBold);
    screen.add(filled(notable.size() > most ? " (the last {} of {})" : "", {most, notable.size()})).end_line();
    for (std::size_t i = notable.size() - std::min(most, notable.size()); i < notable.size(); ++i) {
        const wire::JobEvent& one = *notable[i];
        const std::int64_t age = status.time_ms - one.time_ms;
        constexpr std::int64_t kDayMs = 86'400'000;
        screen.add(age >= kDayMs ? filled("{}d ago", {age / kDayMs})
                                 : os::time_of_day(os::WallTime(std::chrono::milliseconds(one.time_ms))));
        screen.move_to(10);
        screen.add(std::to_string(one.round.value_or(0)) + " ").move_to(17);
        screen.add(words_for(one.event), colour_of(one.event)).add(" ").move_to(32);
        const bool needs_host = one.event == wire::EventKind::kWarning || one.event == wire::EventKind::kWriteFailed;
        const std::string text = needs_host         ? filled("{}: {}", {one.host, one.text})
                                 : one.text.empty() ? one.host
                                                    : one.text;
        (whole ? screen.add_whole(text) : screen.add(text)).end_line();
    }
}

}  // namespace

std::string status_table(const wire::JobStatus& status, const TableStyle& style) {
    Screen top(style);
    Screen bottom(style);
    draw_summary(top, status);
    const bool unlimited = style.height == 0;
    draw_history(bottom, status, unlimited ? kShownHappenings : std::min(kShownHappenings, style.height / 6),
                 unlimited);
    // The two extra lines are for the table's headings and the cursor.
    const std::size_t taken = top.lines() + bottom.lines() + 2;
    const std::size_t room = unlimited ? SIZE_MAX : std::max(style.height, taken + 2) - taken;
    draw_rows(top, table_rows(status, room), room);
    draw_stacks(top, status);
    return top.text() + bottom.text();
}

std::string status_line(const wire::JobStatus& status) {
    std::string line = filled("ddlaunch {} | ", {span_text(status.time_ms - status.began_ms)});
    if (status.state != wire::JobState::kRunning) {
        return line + plain_text(status.waiting.empty() ? words_for(status.state) : status.waiting);
    }
    line += round_summary(status);
    NumberRange steps;
    for (const wire::NodeStatus& node : status.nodes) {
        steps.take_steps(node);
    }
    line += steps.text().empty() ? "" : " | step " + steps.text();
    line += status.standstill ? " | no step for " + duration_text(status.standstill->lasted) : "";
    return line + (status.restart_count > 0 ? " | " + counted_text(status.restart_count, "restart") : "");
}

}  // namespace ddl::run
