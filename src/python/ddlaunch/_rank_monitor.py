"""Implements the interface of NVIDIA's RankMonitorClient with ddlaunch's sections and heartbeats.

The import hook in _trainer_hook.py substitutes this class for NVIDIA's. `ddlaunch ft_launcher` passes the timeouts from
its command line in DDLAUNCH_FT_TIMEOUTS. Without that variable, sections and heartbeats have no time limit, and only
--hang-timeout monitors the steps.
"""
from __future__ import annotations

import json
import os
import types
from typing import Any

from ._library import library
from ._progress import expect_heartbeats, heartbeat, section
from ._report import do_not_retry, exclude_this_node

_DEFAULT_WARMUP_STEPS = 5  # This is the default in NVIDIA's FaultToleranceConfig.


class RankMonitorClient:
    """Replaces NVIDIA's class of the same name, and has the same public members. Use it from one thread only."""

    def __init__(self) -> None:
        self._limits: dict[str, Any] = json.loads(os.environ.get("DDLAUNCH_FT_TIMEOUTS", "{}"))
        self._open: list[str] = []  # The names of the open sections, with the innermost last.
        self._saved_state: Any = {"current_timeouts": {}}
        self._warmup_steps, self._steps = _DEFAULT_WARMUP_STEPS, 0
        self._has_sent_heartbeat = self._has_explained_timeouts = False
        self.is_initialized = False
        initial, subsequent = self._limits.get("initial_heartbeat"), self._limits.get("heartbeat")
        self.hb_timeouts = types.SimpleNamespace(initial=initial, subsequent=subsequent, were_calculated=False,
                                                 are_valid=None not in (initial, subsequent))
        outside = self._limits.get("out_of_section")
        self.section_timeouts = types.SimpleNamespace(section=self._limits.get("sections", {}), out_of_section=outside,
                                                      were_calculated=False, are_valid=outside is not None)

    def init_workload_monitoring(self, num_warmup_iters: int | None = None) -> None:
        if num_warmup_iters is not None:
            self._warmup_steps = num_warmup_iters
        self.is_initialized = True
        self._limit_time_outside_sections()

    def shutdown_workload_monitoring(self) -> None:
        self.end_all_sections()
        self.is_initialized = False
        if self._limits:
            expect_heartbeats(None)

    def send_heartbeat(self) -> None:
        heartbeat()
        if not self._has_sent_heartbeat:
            self._has_sent_heartbeat = True
            self._limit_time_outside_sections()

    def start_section(self, section: str) -> None:
        if section == "step":
            self._steps += 1
            if self._steps == 1:
                self._limit_time_outside_sections()
        self._enter(section)

    def end_section(self, section: str) -> None:
        """Ends the named section.

        NVIDIA's sections may overlap, but ddlaunch's must nest. So any sections that began later are left first, and
        are then entered again.
        """
        later = []
        while section in self._open:
            later.append(self._leave())
        for name in reversed(later[:-1]):
            self._enter(name)

    def end_all_sections(self) -> None:
        while self._open:
            self._leave()

    def calculate_and_set_section_timeouts(self, *_: Any, **__: Any) -> bool:
        """Calculates nothing, and returns False to tell the caller that the timeouts are unchanged."""
        if not self._has_explained_timeouts and os.environ.get("RANK", "0") == "0":
            library.ddl_tell_user(False, b"RankMonitorClient calculates no timeouts here; pass --hang-timeout=auto")
        self._has_explained_timeouts = True
        return False

    calculate_and_set_hb_timeouts = calculate_and_set_section_timeouts

    def state_dict(self) -> Any:
        """Returns the state that load_state_dict() was given, unchanged.

        The program's next checkpoint thus keeps any timeouts that NVIDIA's ft_launcher calculated in an earlier run.
        """
        return self._saved_state

    def load_state_dict(self, state: Any) -> None:
        self._saved_state = state

    def send_workload_control_request(self, req: Any) -> None:
        actions = {"ExcludeThisNode": exclude_this_node, "ShutdownWorkload": do_not_retry}
        if req.action.name in actions:
            actions[req.action.name](req.description)

    def _enter(self, name: str) -> None:
        limits = self.section_timeouts.section
        is_warmup = name == "step" and "warmup" in limits and self._steps <= self._warmup_steps
        section(name, limits.get("warmup" if is_warmup else name)).__enter__()
        self._open.append(name)

    def _leave(self) -> str:
        library.ddl_section_leave()
        return self._open.pop()

    def _limit_time_outside_sections(self) -> None:
        """Sets the longest time that may pass outside any section, from the heartbeat and out-of-section timeouts.

        If there are section timeouts but none for "warmup", the out-of-section timeout applies only from the first step
        on. NVIDIA's ft_launcher does the same.
        """
        sections = self.section_timeouts.section
        limits = [self.hb_timeouts.subsequent if self._has_sent_heartbeat else self.hb_timeouts.initial]
        if self._steps or not sections or "warmup" in sections:
            limits.append(self.section_timeouts.out_of_section)
        # Without timeouts from the launcher, any heartbeat timeout that the program has set itself must stay.
        if self._limits:
            expect_heartbeats(min(filter(None, limits), default=None))
