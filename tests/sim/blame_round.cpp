#include "sim/blame_round.hpp"

#include <csignal>
#include <random>
#include <utility>

#include "sim/blame_texts.hpp"

namespace ddl::sim::blame {
namespace {

using namespace std::chrono_literals;
using Kind = Action::Kind;

// Never draw twice among the arguments of one call: their order depends on the compiler, and so would the round.
class Dice {
public:
    explicit Dice(std::uint64_t seed) : engine_(seed) {
    }
    int below(std::int64_t limit) {
        return static_cast<int>(engine_() % static_cast<std::uint64_t>(limit));
    }
    bool one_in(int chances) {
        return below(chances) == 0;
    }
    auto one_of(const auto& choices) {
        return *(choices.begin() + below(std::ssize(choices)));
    }
    template <class Enum>
    Enum any() {
        return static_cast<Enum>(below(static_cast<int>(Enum::kCount)));
    }
    // Short delays are as likely as long ones, so that both races and slow ends occur.
    Duration up_to(std::chrono::microseconds longest) {
        const int divisor = one_of(std::array{1, 10, 100});
        return std::chrono::microseconds(1 + below(longest.count() / divisor));
    }

private:
    std::mt19937_64 engine_;
};

enum class Backend { kGloo, kOlderNccl, kNccl, kCount };
enum class Reaction { kRaise, kRecord, kLog, kLogOneLine, kWrap, kFailInCleanUp, kLogAndSucceed, kMute, kCount };

// What all ranks have in common, because they run one program.
struct Program {
    Backend backend = Backend::kGloo;
    Logger logger = Logger::kBasic;
    Kind log_stream = Kind::kStderr;
    int depth = 0;  // of tracebacks
    bool marks_tracebacks = true;
    bool has_fault_handler = false;
    bool catches_errors = false;         // some ranks have logged a traceback long ago, and gone on
    std::optional<Reaction> reaction{};  // unset: it depends on where the error meets a rank
};

// Writes one script of one rank.
class Writer {
public:
    Writer(Dice& dice, const Program& program, int rank) : dice_(dice), program_(program), rank_(rank) {
    }

    Script training(Place waits_in, Duration saves_for);
    Script failure(Fault fault, const Exception& error);
    Script reaction(Meaning meaning);
    Script sigterm_handler();

private:
    void add(Action action) {
        action.after = now_ += 20us;
        script_.push_back(std::move(action));
    }
    void write(Kind stream, std::string text, Meaning meaning = Meaning::kNothing) {
        add({.kind = stream, .text = std::move(text), .meaning = meaning});
    }
    void log(const std::string& level, const std::string& text, Meaning meaning = Meaning::kNothing) {
        write(program_.log_stream, log_line(program_.logger, level, text), meaning);
    }
    void go_to(Place place) {
        add({.kind = Kind::kMove, .place = place});
    }
    [[nodiscard]] std::string traceback_of(const Exception& error) const {
        return traceback(error, program_.depth);
    }

    void show_progress();
    void clean_up();
    void run_exit_handlers();
    void leave(int code);
    void die(int signal);
    void raise(const std::string& text, Meaning meaning, bool is_recorded = false);
    void log_and_leave(const std::string& text, Meaning meaning, int code);
    void fail_on_gpu(const Exception& error);
    void abort_by_watchdog(Meaning meaning);
    void handle(const Exception& error, Meaning meaning);

    Dice& dice_;
    const Program& program_;
    int rank_;
    Duration now_{};
    Script script_;
};

void Writer::show_progress() {
    switch (dice_.below(6)) {
        case 0:
            return log("INFO", "step 410: loss 0.25");
        case 1:
            return write(Kind::kStderr, kProgressBar);
        case 2:
            return write(Kind::kStdout, "Epoch: [3] [410/1000] class_error: 12.50 loss: 0.25\n");
        case 3:
            return log("WARNING", "could not upload the metrics (Connection refused), retrying");
        default:
            return;  // most ranks of most programs print nothing
    }
}

Script Writer::training(Place waits_in, Duration saves_for) {
    if (dice_.one_in(2)) {
        write(Kind::kStderr, kWarning);
    }
    now_ = kFaultTime - 1min - dice_.up_to(10min);
    if (program_.catches_errors && dice_.one_in(2)) {
        log("WARNING", "skipping a sample\n" + traceback_of({"OSError", "image file is truncated"}));
    }
    for (int steps = dice_.one_of(std::array{0, 1, 3, 50}); steps > 0; --steps) {
        now_ = kFaultTime - steps * 500ms;
        show_progress();
    }
    go_to(Place::kSaving);
    now_ = kFaultTime - 1ms + saves_for;
    go_to(waits_in);
    return script_;
}

// A `finally` block.
void Writer::clean_up() {
    go_to(Place::kCleanUp);
    if (dice_.one_in(2)) {
        add({.kind = Kind::kDisconnect});
        now_ += dice_.up_to(4s);
    }
    if (dice_.one_in(2)) {
        log("INFO", "cleaned up");
    }
}

void Writer::run_exit_handlers() {
    switch (dice_.below(12)) {
        case 0:
            return write(Kind::kStderr, kProgressBar + "\n");
        case 1:
            return log("INFO", "closing the writers");
        case 2:
            return write(Kind::kStderr,
                         c10_log_line(rank_, 'W', "ProcessGroupNCCL.cpp",
                                      "Warning: WARNING: destroy_process_group() was not called before program exit, "
                                      "which can leak resources."));
        case 3:
            return write(Kind::kStderr,
                         "Exception ignored in: <function Writer.__del__ at 0x7f3c2b1d0740>\n" +
                             traceback({"AttributeError", "'NoneType' object has no attribute 'close'"}, 0));
        case 4:
        case 5: {
            std::string summary;
            for (int lines = dice_.one_of(std::array{5, 30, 400}); lines > 0; --lines) {
                summary += "wandb:   grad_norm/layer_" + std::to_string(lines) + " 0.31\n";
            }
            return write(Kind::kStderr, summary);
        }
        default:
            return;
    }
}

void Writer::leave(int code) {
    go_to(Place::kAfterMain);
    now_ += dice_.up_to(3s);
    run_exit_handlers();
    add({.kind = Kind::kDisconnect});
    now_ += 20ms + dice_.up_to(3s);
    add({.kind = Kind::kExit, .status = code});
}

void Writer::die(int signal) {
    if (program_.has_fault_handler && (signal == SIGABRT || signal == SIGSEGV)) {
        const std::string name = signal == SIGABRT ? "Aborted" : "Segmentation fault";
        write(Kind::kStderr, "Fatal Python error: " + name + kFaultHandlerStack);
    }
    add({.kind = Kind::kDie, .status = signal});
}

void Writer::raise(const std::string& text, Meaning meaning, bool is_recorded) {
    clean_up();
    if (is_recorded) {
        write(Kind::kErrorFile, text, meaning);
    }
    go_to(Place::kAfterMain);
    write(Kind::kStderr, program_.marks_tracebacks ? with_rank(text, rank_) : text, meaning);
    leave(1);
}

void Writer::log_and_leave(const std::string& text, Meaning meaning, int code) {
    log("ERROR", text, meaning);
    clean_up();
    leave(code);
}

void Writer::fail_on_gpu(const Exception& error) {
    if (dice_.one_in(2)) {
        raise(traceback_of(error), Meaning::kOwnError);
    } else {
        write(Kind::kStderr, watchdog_text(rank_, error.text), Meaning::kOwnError);
        die(SIGABRT);
    }
}

Script Writer::failure(Fault fault, const Exception& error) {
    const int code = dice_.one_of(std::array{1, 1, 2, 255});
    go_to(Place::kLoading);
    switch (fault) {
        case Fault::kException:
        case Fault::kErrorFile:
            raise(traceback_of(error), Meaning::kOwnError, fault == Fault::kErrorFile);
            break;
        case Fault::kBugOnAllRanks:
            write(Kind::kStderr, with_rank(traceback_of(error), rank_), Meaning::kOwnError);
            leave(1);
            break;
        case Fault::kLoggedException:
            log_and_leave("training failed\n" + traceback_of(error), Meaning::kOwnError, code);
            break;
        case Fault::kReasonInWords:
            write(dice_.one_in(3) ? Kind::kStderr : Kind::kStdout, error.text + "\n", Meaning::kReason);
            [[fallthrough]];
        case Fault::kExitCode:
        case Fault::kEarlySuccess:
            clean_up();
            leave(fault == Fault::kEarlySuccess ? 0 : code);
            break;
        case Fault::kSignal:
            die(dice_.one_of(std::array{SIGSEGV, SIGBUS, SIGILL, SIGKILL}));
            break;
        case Fault::kOutOfMemory:
            die(SIGKILL);
            break;
        case Fault::kTerminate:
            write(Kind::kStderr, terminate_text("std::runtime_error", error.text), Meaning::kOwnError);
            die(SIGABRT);
            break;
        case Fault::kCudaError:
            fail_on_gpu(error);
            break;
        case Fault::kBrokenGpu:
            dice_.one_in(2) ? fail_on_gpu(error) : go_to(Place::kLossItem);
            break;
        default:
            break;
    }
    return script_;
}

// Between its first line and the abort, PyTorch dumps the flight recorder.
void Writer::abort_by_watchdog(Meaning meaning) {
    const bool is_timeout = meaning == Meaning::kTimeout;
    const std::string rank = std::to_string(rank_);
    const std::string file = "ProcessGroupNCCL.cpp";
    if (program_.backend == Backend::kOlderNccl) {
        const std::string& what = (is_timeout ? kNcclTimeout : kNcclLoss).text;
        write(Kind::kStderr, c10_log_line(rank_, 'E', file, "[Rank " + rank + "] " + what), meaning);
        now_ += dice_.up_to(60s);
        write(Kind::kStderr, watchdog_text(rank_, what), meaning);
        return die(SIGABRT);
    }
    const std::string group = "[TC][rank=" + rank + "][name=0] ";
    if (is_timeout) {
        write(Kind::kStderr, c10_log_line(rank_, 'E', "WorkNCCL.cpp", group + "Operation timed out after 600013 ms"),
              meaning);
        now_ += dice_.up_to(15s);
        if (dice_.one_in(4)) {  // the program goes on with the numbers of the failed collective
            return raise(traceback_of({"FloatingPointError", "the loss is nan"}), Meaning::kNothing);
        }
    }
    const std::string why = is_timeout
                                ? "timeout - timeout watchdog detected operation timeout"
                                : "error - nccl hit async error: remote process exited or there was a network error";
    write(Kind::kStderr, c10_log_line(rank_, 'E', file, group + "Aborting process on rank " + rank + " due to " + why),
          meaning);
    die(SIGABRT);
}

void Writer::handle(const Exception& error, Meaning meaning) {
    const std::string text = traceback_of(error);
    switch (program_.reaction.value_or(dice_.any<Reaction>())) {
        case Reaction::kRaise:
            return raise(text, meaning);
        case Reaction::kRecord:
            return raise(text, meaning, true);
        case Reaction::kLog:
            return log_and_leave("training failed\n" + text, meaning, dice_.one_of(std::array{1, 2}));
        case Reaction::kLogOneLine:
            return log_and_leave("training failed: " + error.text, meaning, 1);
        case Reaction::kLogAndSucceed:
            return log_and_leave("training failed\n" + text, meaning, 0);
        case Reaction::kWrap:
            return raise(text + kDirectCause + traceback_of({"engine.StepError", "step 411 failed"}), meaning,
                         dice_.one_in(3));
        case Reaction::kFailInCleanUp: {
            const std::string second = traceback({"FileNotFoundError", "[Errno 2] No such file: 'last.tmp'"}, 0);
            if (dice_.one_in(2)) {
                return raise(text + kDuringHandling + second, meaning);
            }
            log("ERROR", "training failed\n" + text, meaning);  // once it is handled, Python does not link the two
            return raise(second, Meaning::kOwnError);
        }
        default:
            return dice_.one_in(3) ? die(SIGABRT) : leave(1);
    }
}

Script Writer::reaction(Meaning meaning) {
    const bool is_timeout = meaning == Meaning::kTimeout;
    if (dice_.one_in(10)) {
        handle(is_timeout ? kStoreTimeout : kStoreLoss, meaning);
    } else if (program_.backend == Backend::kGloo) {
        if (is_timeout) {
            add({.kind = Kind::kDisconnect});  // Gloo closes all pairs before it raises
        }
        handle(is_timeout ? kGlooTimeout : dice_.one_of(kGlooLosses), meaning);
    } else if (dice_.one_in(3)) {
        handle(is_timeout ? kNcclTimeout : kNcclLoss, meaning);
    } else {
        abort_by_watchdog(meaning);
    }
    return script_;
}

Script Writer::sigterm_handler() {
    switch (dice_.below(8)) {
        case 0:
            break;  // the handler only sets a flag
        case 1:
            log_and_leave("received SIGTERM", Meaning::kNothing, dice_.one_of(std::array{0, 1, 143}));
            break;
        case 2:
            raise(traceback_of({"RuntimeError", "preempted by signal 15"}), Meaning::kNothing);
            break;
        default:
            die(SIGTERM);
    }
    return script_;
}

bool is_of_gpu(Fault fault) {
    return fault == Fault::kCudaError || fault == Fault::kBrokenGpu;
}

Program make_program(Dice& dice, Fault fault) {
    Program program;
    program.backend =
        is_of_gpu(fault) ? dice.one_of(std::array{Backend::kOlderNccl, Backend::kNccl}) : dice.any<Backend>();
    program.logger = dice.any<Logger>();
    program.log_stream = dice.one_in(4) ? Kind::kStdout : Kind::kStderr;
    program.depth = dice.one_of(std::array{0, 2, 15});
    program.marks_tracebacks = !dice.one_in(3);
    program.has_fault_handler = dice.one_in(3);
    program.catches_errors = dice.one_in(4);
    if (dice.one_in(2)) {
        program.reaction = dice.any<Reaction>();
    }
    return program;
}

Exception make_error(Dice& dice, Fault fault) {
    if (fault == Fault::kReasonInWords) {
        return {"", "Loss is nan, stopping training"};
    }
    return is_of_gpu(fault) ? dice.one_of(kCudaErrors) : dice.one_of(kProgramErrors);
}

Rank make_rank(Dice& dice, const Round& round, const Program& program, const Exception& error, int number) {
    const auto writer = [&dice, &program, number] {
        return Writer(dice, program, number);
    };
    const bool has_gpu = program.backend != Backend::kGloo;
    const bool fails = number == round.culprit || round.fault == Fault::kBugOnAllRanks;
    const Place waits_in =
        has_gpu ? dice.one_of(std::array{Place::kCollective, Place::kBackward, Place::kLossItem, Place::kCopyToGpu})
                : dice.one_of(std::array{Place::kCollective, Place::kBackward});
    const Duration saves_for = number == 0 && !fails && dice.one_in(5) ? 20s : 0s;
    Rank rank;
    rank.training = writer().training(waits_in, saves_for);
    if (fails) {
        rank.on_fault = writer().failure(round.fault, error);
    } else {
        rank.on_timeout = writer().reaction(Meaning::kTimeout);
        if (!has_gpu || dice.one_in(2)) {  // over NVLink or InfiniBand, a rank may never notice
            rank.on_lost_peer = writer().reaction(Meaning::kLostPeer);
        }
    }
    rank.on_sigterm = writer().sigterm_handler();
    rank.notices_after = saves_for + dice.up_to(has_gpu ? 5s : 100ms);
    rank.times_out_after = saves_for + 10min + dice.up_to(2s);
    rank.teardown = dice.up_to(has_gpu ? 3s : 30ms);
    rank.has_readable_stack = !dice.one_in(10);
    // Hosts run ahead of their GPUs, so the other ranks may have launched more than the one that logs the loss.
    const bool all_have_come = round.fault == Fault::kStalledNetwork || round.fault == Fault::kBrokenGpu;
    rank.is_behind = all_have_come ? number == 0 && waits_in == Place::kLossItem : number == round.culprit;
    return rank;
}

}  // namespace

Round make_round(std::uint64_t seed) {
    Dice dice(seed);
    Round round;
    round.fault = static_cast<Fault>(seed % kFaultNames.size());
    const Program program = make_program(dice, round.fault);
    const Exception error = make_error(dice, round.fault);
    round.reason = error.text.substr(0, error.text.find('\n'));
    const int nodes = 2 + dice.below(3);
    round.ranks_per_node = dice.one_of(std::array{1, 1, 2, 4});
    const int ranks = nodes * round.ranks_per_node;
    if (round.fault < Fault::kStalledNetwork) {
        // The loss of the coordinator's node is the subject of takeover_test.cpp.
        const int first = round.fault == Fault::kLostNode ? round.ranks_per_node : 0;
        round.culprit = first + dice.below(ranks - first);
    }
    round.standard_out = dice.any<Stdout>();
    round.hang_timeout = round.standard_out != Stdout::kUnseen && dice.one_in(2) ? 2min : 0min;
    round.loss_noticed_after = dice.up_to(10s);
    round.has_nccl_counters = program.backend != Backend::kGloo && dice.one_in(2);
    for (int node = 0; node < nodes; ++node) {
        const Duration messages = node == 0 ? Duration::zero() : dice.up_to(200ms);
        round.nodes.push_back({messages, dice.up_to(5s)});
    }
    for (int rank = 0; rank < ranks; ++rank) {
        round.ranks.push_back(make_rank(dice, round, program, error, rank));
    }
    return round;
}

}  // namespace ddl::sim::blame
