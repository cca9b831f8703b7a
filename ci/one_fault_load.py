"""Puts and deletes keys at the nodes in its arguments, like `one_fault_trial/load.rs`, which starts it.

Each line of the input makes the workers hurry. At the end of the input, the program prints the fate of each key.
"""

import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import cartwheel

WORKERS = 6
REST = 0.25

client = cartwheel.Client(sys.argv[1:])
hurry_until = 0.0
has_ended = False


def visit(key: str, number: int) -> str:
    try:
        client.put("trial", key, key, ttl=0 if number % 3 else 3600)
        if number % 2 == 0 and (found := client.get("trial", key)).values:
            client.delete("trial", key, found.context)
            return "Deleted"
    except cartwheel.Error as error:
        print(f"{key}: {error}", file=sys.stderr)
        return "Failed"
    return "Kept"


def work(worker: int) -> list[tuple[str, str]]:
    fates: list[tuple[str, str]] = []
    while not has_ended:
        key = f"python-{worker}-{len(fates)}"
        fates.append((key, visit(key, len(fates))))
        if hurry_until < time.monotonic():
            time.sleep(REST)
    return fates


with ThreadPoolExecutor(WORKERS) as pool:
    results = pool.map(work, range(WORKERS))
    for _ in sys.stdin:
        hurry_until = time.monotonic() + 2 * REST
    has_ended = True
    json.dump([fate for fates in results for fate in fates], sys.stdout)
