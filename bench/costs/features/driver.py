"""The shipped clients. Each runs in a driver, a program that answers two kinds of line on its standard input.

A list of steps as JSON gets an empty line. An empty line runs those steps, and gets the list of their results.
"""

import json
import subprocess
from collections.abc import Collection, Sequence

from meter import cpu_seconds
from programs import BenchmarkError

from .steps import Step


class Driver:
    def __init__(self, verbs: Collection[str], *command: object) -> None:
        self.verbs = verbs
        pipe = subprocess.PIPE
        self.process = subprocess.Popen([str(word) for word in command], stdin=pipe, stdout=pipe, text=True)

    def close(self) -> None:
        self.process.terminate()
        self.process.communicate()

    def load(self, steps: Sequence[Step]) -> None:
        self.exchange(json.dumps([vars(step) for step in steps]))

    def run(self) -> list[int]:
        return list(json.loads(self.exchange("")))

    def cpu_seconds(self) -> float:
        return cpu_seconds([self.process.pid])

    def exchange(self, line: str) -> str:
        assert self.process.stdin and self.process.stdout
        print(line, file=self.process.stdin, flush=True)
        if response := self.process.stdout.readline():
            return str(response)
        raise BenchmarkError("the driver has failed; see its message above")
