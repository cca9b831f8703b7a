"""Writes, reads and counts with default settings until its standard input is closed, as the application of
cluster_events.py. It prints a line for each turn: `ok`, or what has failed.

Usage: steady_application.py URL NAME OPTION=VALUE..., where the options are the client's for its login.
"""

import select
import sys
from typing import Any

import cartwheel

TURNS_MAX = 20_000
PAUSE_SECONDS = 0.2


def take_turn(client: cartwheel.Client, name: str, turn: int) -> str:
    client.put(name, f"k{turn}", str(turn))
    found = client.get(name, f"k{turn}")
    if found.value != b"%d" % turn:
        return f"read {found!r}"

    counter = client.counter(name, "turns", bucket_type="counters")
    counter.increment()
    count = counter.fetch()
    return "ok" if count == turn else f"counted {count} in turn {turn}"


def main(url: str, name: str, *options: str) -> None:
    login: dict[str, Any] = dict(option.split("=") for option in options)
    client = cartwheel.Client(url, **login)
    for turn in range(1, TURNS_MAX):
        try:
            print(take_turn(client, name, turn), flush=True)
        except cartwheel.Error as error:
            print(f"turn {turn}: {error!r}", flush=True)
        if select.select([sys.stdin], [], [], PAUSE_SECONDS)[0]:
            return


if __name__ == "__main__":
    main(*sys.argv[1:])
