"""Compares the CPU time of the simulator's built-in shopping cart with the same application in Rust and Python.

python bench/applications.py CART_LOAD [SEEDS]      CART_LOAD is the compiled example from crates/app
"""

import os
import statistics
import subprocess
import sys
from collections.abc import Callable

import cartwheel

ROUNDS = 3


class Shop(cartwheel.App):
    @cartwheel.visit
    def shop(self, v: cartwheel.Visit) -> None:
        def change(siblings: list[list[int]]) -> list[int]:
            cart = sorted({item for sibling in siblings for item in sibling})
            return [] if len(cart) >= 32 else cart[1:] if v.random.random() < 0.3 else [*cart, v.id]

        v.client.update_json("carts", f"cart-{v.random.randrange(6)}", change)


def cpu_seconds(work: Callable[[], object]) -> float:
    before = sum(os.times()[:4])
    work()
    return sum(os.times()[:4]) - before


def main(cart_load: str, seeds: int) -> None:
    rust, python = [], []
    for _ in range(ROUNDS):
        # An application runs its first seed twice.
        built_in = cpu_seconds(lambda: cartwheel.sweep("shopping-cart", seeds=seeds + 1, threads=1, progress=False))
        rust.append(cpu_seconds(lambda: subprocess.run([cart_load, str(seeds)], check=True)) / built_in)
        python.append(cpu_seconds(lambda: cartwheel.fuzz(Shop, "shopping-cart", seeds=seeds)) / built_in)
    for name, ratios in [("Rust", rust), ("Python", python)]:
        each = ", ".join(f"{ratio:.2f}" for ratio in ratios)
        print(f"{name:7} {statistics.median(ratios):.2f} times the CPU time of the built-in carts ({each})")


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]) if len(sys.argv) > 2 else 10)
