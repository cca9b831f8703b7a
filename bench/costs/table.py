"""Formats results and progress."""

import math
import statistics
import sys
from dataclasses import dataclass


@dataclass(frozen=True)
class Ratio:
    value: float
    # Half the width of the 95% confidence interval.
    error: float | None = None

    def __str__(self) -> str:
        return f"{self.value:.2f}" if self.error is None else f"{self.value:.2f} ± {self.error:.2f}"


def ratio(cost: float, reference: float) -> Ratio | None:
    """Returns None if one of the costs was not measured, such as bytes written to a tmpfs."""
    return Ratio(cost / reference) if cost > 0 and reference > 0 else None


def paired_ratio(costs: list[float], references: list[float]) -> Ratio:
    """Returns the geometric mean of the per-round ratios."""
    logs = [math.log(cost / reference) for cost, reference in zip(costs, references, strict=True)]
    mean = math.exp(statistics.mean(logs))
    # This series approximates the quantile of Student's t-distribution, which the standard library lacks.
    freedom = len(logs) - 1
    quantile = 1.96 + 2.4 / freedom + 3 / freedom**2
    return Ratio(mean, mean * quantile * statistics.stdev(logs) / math.sqrt(len(logs)))


@dataclass(frozen=True)
class Row:
    what: str
    figure: str
    ratio: Ratio | None = None
    at_most: float | None = None
    at_least: float | None = None

    def cells(self) -> list[str]:
        goal = f"at most {self.at_most}" if self.at_most else f"at least {self.at_least}" if self.at_least else ""
        if self.ratio is None:
            return [self.what, self.figure, "unknown" if goal else "", goal, ""]
        return [self.what, self.figure, str(self.ratio), goal, self.verdict(self.ratio)]

    def verdict(self, ratio: Ratio) -> str:
        margin = min(ratio.value - (self.at_least or -math.inf), (self.at_most or math.inf) - ratio.value)
        if abs(margin) < (ratio.error or 0):
            return "unclear"
        return "met" if margin >= 0 else "missed"


def format_table(rows: list[Row]) -> str:
    lines = [["what", "measured", "ratio", "goal", ""], *(row.cells() for row in rows)]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    return "\n".join("   ".join(map(str.ljust, line, widths)).rstrip() for line in lines)


def show_progress(text: str) -> None:
    print(text, file=sys.stderr, flush=True)
