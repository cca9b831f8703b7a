"""The base of the interfaces that the benchmark's own process calls."""

import time
from collections.abc import Sequence

from .steps import Step


class Direct:
    steps: Sequence[Step] = ()

    def load(self, steps: Sequence[Step]) -> None:
        self.steps = steps

    def run(self) -> list[int]:
        return [self.execute(step) for step in self.steps]

    def execute(self, step: Step) -> int:
        raise NotImplementedError

    def cpu_seconds(self) -> float:
        return time.process_time()
