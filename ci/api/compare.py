"""Compares rustdoc's JSON with the listing of the released API: compare.py LISTING DIRECTORY [release]."""

import sys
from collections.abc import Iterator
from pathlib import Path

from listing import EXHAUSTIVE, INTERNAL, Api, Listing


def parse(text: str) -> Listing:
    lines = (line.split(" ", 1) for line in text.splitlines())
    return {path: set(facts.split(" | ")) for path, facts in lines}


def to_text(listing: Listing) -> str:
    return "".join(f"{path} {' | '.join(sorted(facts))}\n" for path, facts in sorted(listing.items()))


def breaks(released: Listing, present: Listing) -> Iterator[tuple[str, str]]:
    removed = released.keys() - present.keys()
    for path, facts in sorted(released.items()):
        if path in removed:
            if path.rpartition("::")[0] not in removed:
                yield path, "it was removed"
        elif lost := facts - present[path]:
            gained = " | ".join(sorted(present[path] - facts))
            yield path, f"it has lost `{' | '.join(sorted(lost))}`" + (gained and f", and now has `{gained}`")
    for path, facts in sorted(present.items()):
        if path not in released and "variant" not in facts and any(it.startswith(EXHAUSTIVE) for it in facts):
            yield path, "this new type cannot grow; give it #[non_exhaustive] or a private field"
        if any(INTERNAL in fact for fact in facts):
            yield path, "it names an internal type; make it a function with #[doc(hidden)], or move it to `internal`"


def main(file: str, directory: str, action: str = "check") -> int:
    released = parse(Path(file).read_text())
    present = Api(Path(directory), released).listing()
    found = list(breaks(released, present))
    for path, what in found:
        print(f"{path}: {what}")
    if found:
        print(f'The public API has {len(found)} breaks. See "Grow the public API" in docs/contribute/recipes.md.')
        return 1
    print(f"All {len(released)} released paths are as they were, and {len(present) - len(released)} are new.")
    if action == "release":
        Path(file).write_text(to_text(present))
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
