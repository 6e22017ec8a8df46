"""Starts the global generators that a script has not seeded from a number that its training keeps.

So a script that shuffles or splits its data without a seed gets the same data when it resumes. The agent gives each
process a new random number, until on_training() has asked it to repeat this round's numbers (core/live/seeds.hpp). A
program without a training therefore draws other values after each restart, as it does without this module.

_hook/sitecustomize.py loads this module without the rest of the package. Otherwise it loads with the package, when the
script may have seeded or used a generator already. Such a generator is left alone.
"""
from __future__ import annotations

import _thread
import gc
import os
import re
import sys
from collections.abc import Callable
from typing import Any

from ._after_import import after_import
from ._notes import LIST, PUT, WARN, ask_agent
from ._program_files import own_modules, source_of

_BASE_NOTE, _REQUEST_PREFIX = "seed-base", "seed-of/"  # These keys must equal those in wire/seed_notes.hpp.
_SECOND_RESUME_PREFIX = "free-restart/second-resume/"  # ResumeGuard::respond() leaves such a note.
_SETS_NOTE = "warned-of-sets"
_MASK_32, _MASK_64 = (1 << 32) - 1, (1 << 64) - 1
_TWISTER_WORDS = 624  # All three generators are Mersenne Twisters.
_TWISTER_FIRST_WORD = 1 << 31  # A twister that was seeded from an array begins with this word.
_TORCH_POSITION = slice(16, 24)  # These bytes of the state of PyTorch's generator are 0 until its first draw.
_MAX_WORDS_OF_IMPORTS = 16
# A source that matches this may seed Python's generator.
SEEDS_PYTHON = re.compile(r"random\.seed(?<![\w.]random\.seed)|from random import|import random as")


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
        if not _seed.has_training:
            _warn_of_sets()
    _seed.has_training = True
    if _seed.entropy_requests and ask_agent(LIST, _SECOND_RESUME_PREFIX):
        _give_back_entropy(_seed)
    return f"{_seed.value} {_seed.offset} {int(_seed.has_drawn)}"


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


def _warn_of_sets() -> None:
    """The launcher fixes the order of sets only if it can see that the program has a training (trainer_hook.cpp)."""
    if os.environ.get("PYTHONHASHSEED", "random") != "random" or ask_agent(LIST, _SETS_NOTE):
        return
    for path in own_modules().values():
        if re.search(r"\b(list|tuple|enumerate|in)[ (]set\(", source_of(path)):
            ask_agent(PUT, _SETS_NOTE, "warned")
            ask_agent(WARN, text=f"snapshots: {os.path.basename(path)} goes through a set, and a set of strings has "
                                 "another order after a resume; sort it, or pass --env=PYTHONHASHSEED=0")
            return


def _start_random(random: Any, seed: _ProcessSeed) -> Callable[[], bool] | None:
    if not _is_seeded_by_system(_before_draws_of_imports(random.getstate()[1])):
        return None
    random.seed(seed.of_rank())
    # gauss() keeps a second value for its next call. That value serves as a mark, since seed() removes it.
    random.gauss(0, 1)
    _, (*first_words, first_position), mark = random.getstate()
    first_position -= _words_drawn_by_rich()

    def has_drawn() -> bool:
        _, words, own_mark = random.getstate()
        return bool(own_mark == mark and words != (*first_words, first_position + _words_drawn_by_rich()))

    return has_drawn


def _words_drawn_by_rich() -> int:
    """Rich, which Lightning and many other packages import, draws one word as it loads. No data depends on that."""
    return int(hasattr(sys.modules.get("rich.style"), "_id_generator"))


def _before_draws_of_imports(state: tuple[int, ...]) -> tuple[int, ...]:
    """Undoes the few draws that imports may have made before this module was loaded.

    The first draw has twisted all words. A seeded generator that has been twisted twice would then pass for one that
    the system has seeded, so nothing is undone if the program shows any sign of having seeded it.
    """
    *words, position = state
    seed_of_torch = getattr(sys.modules.get("torch"), "initial_seed", None)
    if position > _MAX_WORDS_OF_IMPORTS or (seed_of_torch and not seed_of_torch() >> 32):
        return state
    if any(SEEDS_PYTHON.search(source_of(path)) for path in own_modules().values()):
        return state

    def joined(index: int) -> int:
        """Returns the old word's upper bit, with the lower bits of the old word after it."""
        mixed = words[index] ^ words[(index + 397) % _TWISTER_WORDS]
        return ((mixed ^ 0x9908B0DF) << 1 | 1 if mixed >> 31 else mixed << 1) & _MASK_32

    for index in reversed(range(_TWISTER_WORDS)):
        words[index] = joined(index) & _TWISTER_FIRST_WORD | (joined(index - 1) & _MASK_32 >> 1 if index else 0)
    return *words, _TWISTER_WORDS


def _is_seeded_by_system(state: tuple[int, ...]) -> bool:
    """Returns whether Python's generator is unused, and has been seeded with random bytes from the system.

    Python keeps no note of that, but the twister's seeding can be undone. It mixes an array into the state, and repeats
    the array until it has 624 words. Only the system's array is so long that its words do not recur.
    """
    def mixed(word: int, factor: int) -> int:
        return (word ^ (word >> 30)) * factor & _MASK_32

    if state[0] != _TWISTER_FIRST_WORD or state[-1] != _TWISTER_WORDS:
        return False
    unseeded, before, array = 19650218, 0, set()
    for index in range(1, _TWISTER_WORDS):
        unseeded = (mixed(unseeded, 1812433253) + index) & _MASK_32
        after_first_pass = ((state[index] + index) & _MASK_32) ^ mixed(state[index - 1], 1566083941)
        array.add((after_first_pass - (unseeded ^ mixed(before, 1664525))) & _MASK_32)
        before = after_first_pass
    return len(array) > _TWISTER_WORDS - 10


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
    return bool(frame) and "-packages/" in frame.f_code.co_filename and frame.f_globals.get("__name__") != "__main__"


def _start_torch(torch: Any, seed: _ProcessSeed) -> Callable[[], bool] | None:
    own = torch.default_generator

    def state() -> list[int]:
        return list(own.get_state()[:64].tolist())  # These bytes have the seed, the position and some words.

    # PyTorch's own seeds have 64 bits. torch.manual_seed() also leaves its seed for CUDA, even if there is no GPU.
    tracker = getattr(torch.cuda, "_lazy_seed_tracker", None)
    is_seeded = not own.initial_seed() >> 32 or torch.cuda.is_initialized() or (tracker and any(tracker.get_calls()))
    if is_seeded or any(state()[_TORCH_POSITION]):
        return None
    torch.manual_seed(seed.of_rank())
    first = state()
    return lambda: own.initial_seed() == seed.of_rank() and state() != first


_STARTERS = {"random": _start_random, "numpy.random": _start_numpy, "torch": _start_torch}

start()
