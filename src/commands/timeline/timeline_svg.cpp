// Draws a timeline as an SVG image without scripts. From top to bottom, the image shows the title, the legend, the time
// axis, the rounds, a band for each node, the numbered incidents, and a summary of how the job spent its time.
#include <algorithm>
#include <array>
#include <utility>

#include "base/plural.hpp"
#include "base/text.hpp"
#include "commands/timeline/timeline.hpp"
#include "run/views/account_text.hpp"
#include "run/views/view_text.hpp"

namespace ddl::commands {
namespace {

using Pixels = std::int64_t;

constexpr Pixels kPictureWidth = 1280;
constexpr Pixels kMargin = 24;
constexpr Pixels kPlotLeft = 140;
constexpr Pixels kPlotRight = kPictureWidth - 40;
constexpr Pixels kPlotTop = 112;
constexpr Pixels kLaneHeight = 15;
constexpr Pixels kLetterWidth = 7;
// If all nodes together have more lanes (rows of workers) than this, each node is drawn as a single row.
constexpr std::int64_t kMostLanes = 128;
constexpr std::size_t kMostIncidents = 40;

struct EndLook {
    const char* colour;
    const char* meaning;
};
constexpr std::array<EndLook, 6> kEndLooks = {{{"#a6dcb4", "finished"},
                                               {"#a5dfe0", "kept for the next round"},
                                               {"#dfe2e6", "no end recorded"},
                                               {"#bfd5f0", "ran until ddlaunch stopped it"},
                                               {"#6e4aa8", "ran until its node was lost"},
                                               {"#cf222e", "ran until it failed"}}};

std::string offset_text(std::int64_t microseconds) {
    const std::int64_t ms = microseconds / 1000;
    return ms < 60'000 ? decimal(static_cast<double>(ms) / 1000) + "s" : run::span_text(ms);
}

class Picture {
public:
    explicit Picture(const Timeline& timeline) : timeline_(timeline) {
    }

    std::string draw() {
        draw_rounds();
        draw_nodes();
        const Pixels bottom = y_;
        draw_incidents();
        draw_account();
        const std::string front = std::exchange(svg_, {});
        draw_title();
        draw_axis(bottom);
        return run::filled(R"(<svg xmlns="http://www.w3.org/2000/svg" width="{}" height="{}" viewBox="0 0 {} {}">
<style>text{font:12px system-ui,sans-serif;fill:#1f2328}.title{font-size:20px}.title,.bold{font-weight:600}
.dim{fill:#59636e}.small{font-size:11px;pointer-events:none}.white{fill:#fff}.middle{text-anchor:middle}</style>
<rect width="100%" height="100%" fill="#fff"/>
{}{}</svg>
)",
                           {kPictureWidth, y_ + kMargin, kPictureWidth, y_ + kMargin, svg_, front});
    }

private:
    [[nodiscard]] Pixels x_of(std::int64_t at) const {
        const double part = static_cast<double>(at) / static_cast<double>(std::max<std::int64_t>(timeline_.length, 1));
        return kPlotLeft + static_cast<Pixels>(part * (kPlotRight - kPlotLeft));
    }

    void text(Pixels x, Pixels y, const char* style, std::string_view words, Pixels room = kPictureWidth) {
        const std::string shown = cut_to_columns(run::plain_text(words), static_cast<std::size_t>(room / kLetterWidth));
        svg_ += run::filled("<text x='{}' y='{}' class='{}'>{}<title>{}</title></text>\n",
                            {x, y, style, run::xml_text(shown), shown == words ? "" : run::xml_text(words)});
    }

    void box(Pixels x, Pixels y, Pixels width, Pixels height, const char* colour, std::string_view tip = {}) {
        svg_ += run::filled("<rect x='{}' y='{}' width='{}' height='{}' fill='{}'><title>{}</title></rect>\n",
                            {x, y, width, height, colour, run::xml_text(tip)});
    }

    [[nodiscard]] Pixels width_of(std::int64_t from, std::int64_t to) const {
        return std::max<Pixels>(x_of(to) - x_of(from) - 1, 2);
    }

    // Draws the first of `labels` that fits into `width`, or nothing if none fits.
    void label(Pixels x, Pixels y, Pixels width, const char* style, std::initializer_list<std::string> labels) {
        for (const std::string& one : labels) {
            if (std::ssize(one) * kLetterWidth + 6 <= width) {
                text(x + 5, y, style, one);
                return;
            }
        }
    }

    void draw_title() {
        text(kMargin, 36, "title",
             run::filled("Job timeline: {} on {} in {}",
                         {counted_text(std::ssize(timeline_.rounds), "round"),
                          counted_text(std::ssize(timeline_.nodes), "node"), offset_text(timeline_.length)}));
        const std::string_view began = timeline_.began;
        text(kMargin, 56, "dim",
             began.empty() ? "Time since the first event"
                           : run::filled("Time since {} {} (UTC{})",
                                         {began.substr(0, 10), began.substr(11, 8), began.substr(23)}));
        text(kMargin, 80, "dim", "Ranks");
        Pixels x = kPlotLeft;
        for (std::size_t end = 0; end < kEndLooks.size(); ++end) {
            if (drawn_[end]) {
                box(x, 70, 12, 12, kEndLooks[end].colour);
                text(x + 17, 80, "", kEndLooks[end].meaning);
                x += 26 + kLetterWidth * std::ssize(std::string_view(kEndLooks[end].meaning));
            }
        }
    }

    void draw_axis(Pixels bottom) {
        constexpr std::int64_t kStepsMs[] = {1,       5,       10,        50,        100,       500,
                                             1000,    2000,    5000,      10'000,    30'000,    60'000,
                                             300'000, 600'000, 1'800'000, 3'600'000, 10'800'000};
        constexpr std::int64_t kMostTicks = 14;
        std::int64_t step = 1000;
        for (std::size_t i = 0; timeline_.length / step > kMostTicks; ++i) {
            step = i < std::size(kStepsMs) ? kStepsMs[i] * 1000 : step * 2;
        }
        for (std::int64_t at = 0; at <= timeline_.length; at += step) {
            box(x_of(at), kPlotTop - 3, 1, bottom - kPlotTop, "#e3e6ea");
            text(x_of(at), kPlotTop - 7, "dim middle", offset_text(at));
        }
    }

    void draw_rounds() {
        text(kMargin, y_ + 16, "bold", "Rounds");
        for (const Timeline::Round& round : timeline_.rounds) {
            const Pixels width = width_of(round.from, round.to);
            const std::string name =
                run::filled("round {}: {}", {round.number, counted_text(round.world_size, "rank")});
            box(x_of(round.from), y_, width, 24, "#3d4854",
                run::filled("{}, {}", {name, offset_text(round.to - round.from)}));
            label(x_of(round.from), y_ + 16, width, "small white", {name, run::filled("{}", {round.number})});
        }
        y_ += 34;
    }

    void draw_worker(const Timeline::Node& node, const Timeline::Worker& worker, Pixels y, Pixels height, bool folded) {
        const auto end = static_cast<std::size_t>(worker.end);
        const bool bad = worker.end >= Timeline::End::kLost;
        const Pixels x = x_of(worker.from);
        const Pixels width = width_of(worker.from, worker.to);
        drawn_[end] = true;
        box(x, y, width, height, kEndLooks[end].colour,
            run::filled("rank {} on {}, pid {}, {}: {}",
                        {worker.rank, node.name, worker.pid, offset_text(worker.to - worker.from), worker.how}));
        if (bad || !folded) {
            label(x, y + 11, width, bad ? "small white" : "small",
                  {run::filled(bad ? "rank {}: {}" : "rank {}", {worker.rank, worker.how}),
                   run::filled("{}", {worker.rank})});
        }
    }

    // Draws a node as a single row, which shows for each round the worker with the most severe end. With many nodes the
    // rows become thin and lose their names, except for nodes with a failed or lost worker.
    void draw_folded(const Timeline::Node& node) {
        std::vector<const Timeline::Worker*> shown;
        bool bad = false;
        for (const Timeline::Worker& worker : node.workers) {
            bad = bad || worker.end >= Timeline::End::kLost;
            if (shown.empty() || shown.back()->round != worker.round) {
                shown.push_back(&worker);
            } else if (worker.end > shown.back()->end) {
                shown.back() = &worker;
            }
        }
        const Pixels height = bad ? kLaneHeight : std::clamp<Pixels>(960 / std::ssize(timeline_.nodes), 1, kLaneHeight);
        if (height == kLaneHeight) {
            text(kMargin, y_ + 11, bad ? "bold" : "", node.name, kPlotLeft - kMargin - 8);
        }
        for (const Timeline::Worker* worker : shown) {
            draw_worker(node, *worker, y_, height > 3 ? height - 1 : height, true);
        }
        y_ += height;
    }

    void draw_nodes() {
        std::int64_t lanes = 0;
        for (const Timeline::Node& node : timeline_.nodes) {
            lanes += node.lanes;
        }
        for (const Timeline::Node& node : timeline_.nodes) {
            if (lanes > kMostLanes) {
                draw_folded(node);
                continue;
            }
            text(kMargin, y_ + 11, "bold", node.name, kPlotLeft - kMargin - 8);
            for (const Timeline::Worker& worker : node.workers) {
                draw_worker(node, worker, y_ + worker.lane * kLaneHeight, kLaneHeight - 1, false);
            }
            y_ += node.lanes * kLaneHeight + 10;
        }
    }

    void badge(Pixels x, Pixels y, std::size_t number, const char* colour) {
        svg_ += run::filled("<circle cx='{}' cy='{}' r='10' fill='{}' stroke='#fff'/>\n", {x, y, colour});
        text(x, y + 4, "small white middle", run::filled("{}", {number}));
    }

    void draw_incidents() {
        const std::vector<Timeline::Incident>& all = timeline_.incidents;
        const std::size_t first = all.size() - std::min(all.size(), kMostIncidents);
        const auto colour = [&all](std::size_t i) {
            return all[i].name == "node lost" ? "#6e4aa8" : all[i].bad ? "#cf222e" : "#59636e";
        };
        text(kMargin, y_ + 16, "bold", all.empty() ? "" : "Events");
        // For each row of badges, this holds the x coordinate up to which the row is occupied.
        std::vector<Pixels> taken;
        for (std::size_t i = first; i < all.size(); ++i) {
            const Pixels x = x_of(all[i].at);
            const auto row = std::find_if(taken.begin(), taken.end(), [x](Pixels end) { return end <= x; });
            box(x, kPlotTop, 1, y_ + 2 - kPlotTop, colour(i));
            badge(x, y_ + 12 + 21 * (row - taken.begin()), i - first + 1, colour(i));
            (row == taken.end() ? taken.emplace_back() : *row) = x + 20;
        }
        y_ += 21 * std::ssize(taken);
        if (first > 0) {
            text(kMargin, y_ += 24, "dim", run::filled("{} earlier events are in the trace file only.", {first}));
        }
        for (std::size_t i = first; i < all.size(); ++i) {
            y_ += 24;
            badge(kMargin + 10, y_ - 4, i - first + 1, colour(i));
            text(kMargin + 32, y_, "dim", offset_text(all[i].at));
            text(kPlotLeft, y_, "bold", all[i].name, 104);
            text(kPlotLeft + 110, y_, "", all[i].text, kPictureWidth - kPlotLeft - 110);
        }
    }

    void draw_account() {
        if (!timeline_.account) {
            return;
        }
        y_ += 16;
        text(kMargin, y_ + 20, "bold", "The job");
        for (const std::string& line : run::account_lines(*timeline_.account)) {
            text(kPlotLeft, y_ += 20, "", line, kPictureWidth - kPlotLeft);
        }
    }

    const Timeline& timeline_;
    std::string svg_;
    Pixels y_ = kPlotTop;  // The y coordinate at which the next row is drawn.
    std::array<bool, kEndLooks.size()> drawn_{};
};

}  // namespace

std::string timeline_svg(const Timeline& timeline) {
    return Picture(timeline).draw();
}

}  // namespace ddl::commands
