"""Starts the global generators that a script has not seeded from a number that its training keeps.

So a script that shuffles or splits its data without a seed gets the same data when it resumes. The agent gives each
process a new random number, until on_training() has asked it to repeat this round's numbers (core/live/seeds.hpp). A
program without a training therefore draws other values after each restart, as it does without this module.

_hook/sitecustomize.py loads this module without the rest of the package, before the program's first line. Otherwise it
loads with the package, when the script may have seeded or used a generator already. PyTorch's and NumPy's generators
show that, and are then left alone. Python's generator does not show it, and so gets a seed only from the hook.
"""
from __future__ import annotations

import _thread
import gc
import os
import sys
from collections.abc import Callable
from typing import Any

from ._after_import import after_import
from ._notes import LIST, PUT, WARN, ask_agent
from ._program_files import is_library

_BASE_NOTE, _REQUEST_PREFIX = "seed-base", "seed-of/"  # These keys must equal those in wire/seed_notes.hpp.
_SECOND_RESUME_PREFIX = "free-restart/second-resume/"  # ResumeGuard::respond() leaves such a note.
_ADVICE_NOTE = "advised-a-seed"
_IS_LOADED_BY_HOOK = __package__ not in sys.modules
_MASK_64 = (1 << 64) - 1
_TWISTER_WORDS = 624  # All three generators are Mersenne Twisters.
_TWISTER_FIRST_WORD = 1 << 31  # A twister that was seeded from an array begins with this word.
_TORCH_POSITION = slice(16, 24)  # These bytes of the state of PyTorch's generator are 0 until its first draw.
# A seed is advised if the script has drawn between these numbers of words from Python's generator. Imports, and the
# choice of a port or a name, draw fewer. Searching through more words would slow down each launch.
_MIN_ADVISED_WORDS, _MAX_ADVISED_WORDS = 16, 1 << 20


class _ProcessSeed:
    """The seed of this process, and what the script has done with the generators that began from it."""

    def __init__(self, base: int, offset: int, rank: int) -> None:
        self.base, self.offset, self.rank = base, offset, rank
        self.value = (base + offset) & _MASK_64
        self.pid = os.getpid()
        self.has_drawn = False
        self.has_training = False
        # For each module whose generator has been started, this function says whether the script has drawn from it. It
        # returns False once the script has seeded that generator itself.
        self.draw_tests: dict[str, Callable[[], bool]] = {}
        self.entropy_requests = 0
        self.is_given_to_torch = False
        self.first_python_state: Any = None  # The state in which Python's generator was found, if it was left alone.

    def of_rank(self) -> int:
        """PyTorch uses only the low 32 bits of a seed. The factors are odd, so these bits differ between all ranks."""
        return (self.value * 0x9E3779B97F4A7C15 + self.rank * 0xD1B54A32D192ED03) & _MASK_64


_seed: _ProcessSeed | None = None


def start() -> None:
    """Asks the agent for this process's seed. The preloader does not ask, and has each fork call this instead."""
    global _seed
    if _seed or hasattr(sys, "ddlaunch_is_preloading"):
        return
    rank = os.environ.get("RANK", "0")
    program = os.path.basename(sys.argv[0]) if getattr(sys, "argv", None) else ""
    if rank.isdigit() and (answer := ask_agent(LIST, f"{_REQUEST_PREFIX}{rank}/{program}")):
        base, offset = map(int, answer.split())
        _seed = _ProcessSeed(base, offset, int(rank))
        after_import(_STARTERS, on_import)


def on_import(name: str) -> None:
    """Starts the generator of the module `name`, if it has one. A forked child of the script gets no seed."""
    if _seed and name in _STARTERS and name not in _seed.draw_tests and _seed.pid == os.getpid():
        try:
            _seed.draw_tests[name] = _STARTERS[name](sys.modules[name], _seed) or (lambda: False)
        except (AttributeError, TypeError):  # The program has a module of its own with this name.
            return


def note_draws() -> None:
    """Looks whether the script has drawn unseeded numbers. Call this before a framework seeds the generators."""
    if _seed:
        _seed.has_drawn = _seed.has_drawn or any(test() for test in _seed.draw_tests.values())


def on_training() -> str:
    """Has later rounds repeat this round's seeds, and returns the text for parse_process_seed() in the library."""
    if not _seed:
        return ""
    note_draws()
    if os.environ.get("RANK", "0") == "0":
        ask_agent(PUT, _BASE_NOTE, str(_seed.base))
        if not _seed.has_training and _seed.first_python_state:
            _advise_python_seed(_seed.first_python_state)
    _seed.has_training = True
    if _seed.entropy_requests and ask_agent(LIST, _SECOND_RESUME_PREFIX):
        _give_back_entropy(_seed)
    return f"{_seed.value} {_seed.offset} {int(_seed.has_drawn)}"


def seed_of_weights() -> str | None:
    """Returns PyTorch's seed, or "given" if that is ddlaunch's. Returns None if the weights may not be repeatable."""
    torch = sys.modules.get("torch")
    if not torch:
        return None
    if _seed and _seed.is_given_to_torch:
        return "given" if torch.initial_seed() == _seed.of_rank() else str(torch.initial_seed())
    # A seed that nothing has drawn from may have come after the weights, as that of Hugging Face's Trainer does.
    return str(torch.initial_seed()) if _has_torch_seed(torch) and _has_torch_drawn(torch) else None


def _give_back_entropy(seed: _ProcessSeed) -> None:
    """Seeds from the system each generator that the script has made with default_rng() and no seed.

    Two resumes that agree are taken as proof of lost state. Noise from such a generator must not agree only because
    this module has seeded it. The snapshot is loaded afterwards, so a generator that it holds still comes back.
    """
    bit_generator = sys.modules["numpy.random"].BitGenerator
    for one in gc.get_objects():
        entropy = getattr(one._seed_seq, "entropy", None) if issubclass(type(one), bit_generator) else None
        if isinstance(entropy, int) and entropy & _MASK_64 == seed.of_rank():
            one.state = type(one)().state


def _advise_python_seed(first_state: Any) -> None:
    """Warns once in a job if the script has drawn from Python's generator without a seed since `first_state`."""
    def output(state: Any, words: int) -> bytes:
        copy = random.Random(0)
        copy.setstate(state)
        return bytes(copy.getrandbits(32 * words).to_bytes(4 * words, "little"))

    random = sys.modules["random"]
    if random.getstate() == first_state:
        return
    drawn_words = output(first_state, _MAX_ADVISED_WORDS).find(output(random.getstate(), 4)) // 4
    if drawn_words >= _MIN_ADVISED_WORDS and not ask_agent(LIST, _ADVICE_NOTE):
        ask_agent(PUT, _ADVICE_NOTE, "advised")
        ask_agent(WARN, text="snapshots: the script has drawn from Python's `random` without a seed, so a resume may "
                             "get other data; call random.seed() with a fixed number after the imports")


def _start_random(random: Any, seed: _ProcessSeed) -> Callable[[], bool] | None:
    if not _IS_LOADED_BY_HOOK:
        seed.first_python_state = random.getstate()
        return None
    random.seed(seed.of_rank())
    # gauss() keeps a second value for its next call. That value serves as a mark, since seed() removes it.
    random.gauss(0, 1)
    _, first_words, mark = random.getstate()

    def has_drawn() -> bool:
        _, words, own_mark = random.getstate()
        return bool(own_mark == mark and words != first_words)

    return has_drawn


def _start_numpy(random: Any, seed: _ProcessSeed) -> Callable[[], bool] | None:
    def state() -> tuple[int, int]:
        own = random.get_state(legacy=False)["state"]
        return int(own.get("key", [0])[0]), own.get("pos", 0)

    def entropy() -> int:
        """Returns the 128 bits from which NumPy has seeded itself, or 0 if the script has called seed()."""
        return int(getattr(random.mtrand._rand._bit_generator._seed_seq, "entropy", 0))

    _replace_entropy(random.bit_generator, seed)
    unused = _TWISTER_FIRST_WORD, _TWISTER_WORDS - 1
    if state() != unused or not entropy() >> 64:
        return None
    # This gives a state like an unseeded one. After seed(array), `datasets` would take the same first word as the seed
    # of its first shuffle in every training.
    random.set_state(random.RandomState(random.MT19937(seed.of_rank())).get_state())
    return lambda: bool(entropy()) and state() != unused


def _replace_entropy(bit_generator: Any, seed: _ProcessSeed) -> None:
    """Makes default_rng() and seed(None) repeatable until the first training opens.

    Later calls get real entropy, since a resumed training would otherwise repeat the noise of its first steps. So do
    calls in other threads, whose order is a race. Only the main thread of this process has the seed's pid as its id.
    """
    system_bits = bit_generator.randbits

    def randbits(count: int) -> int:
        if seed.has_training or seed.pid != _thread.get_native_id() or _is_importing_package():
            return int(system_bits(count))
        seed.has_drawn = True
        seed.entropy_requests += 1
        return seed.entropy_requests << 64 | seed.of_rank()

    bit_generator.randbits = randbits


def _is_importing_package() -> bool:
    """A package's import must not use up a seed, because a fork of the preloader skips that import."""
    frame: Any = sys._getframe()
    while frame and frame.f_code.co_name != "<module>":
        frame = frame.f_back
    return bool(frame) and frame.f_globals.get("__name__") != "__main__" and is_library(frame.f_code.co_filename)


def _has_torch_seed(torch: Any) -> bool:
    """Whether the program has called torch.manual_seed(), which also passes its seed to CUDA, even without a GPU."""
    if torch.cuda.is_initialized():
        return bool(torch.cuda.initial_seed() == torch.initial_seed())
    return any(torch.cuda._lazy_seed_tracker.get_calls()) if hasattr(torch.cuda, "_lazy_seed_tracker") else False


def _has_torch_drawn(torch: Any) -> bool:
    """Whether PyTorch's generator for the CPU has been used since it was last seeded."""
    return any(torch.default_generator.get_state()[_TORCH_POSITION].tolist())


def _start_torch(torch: Any, seed: _ProcessSeed) -> Callable[[], bool] | None:
    is_seed_visible = hasattr(torch.cuda, "_lazy_seed_tracker") and not torch.cuda.is_initialized()
    if not is_seed_visible or _has_torch_seed(torch) or _has_torch_drawn(torch):
        return None
    torch.manual_seed(seed.of_rank())
    seed.is_given_to_torch = True
    return lambda: torch.initial_seed() == seed.of_rank() and _has_torch_drawn(torch)


_STARTERS = {"random": _start_random, "numpy.random": _start_numpy, "torch": _start_torch}

start()
