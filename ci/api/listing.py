"""Lists the facts on which programs can rely, for each public path in rustdoc's JSON.

A compatible change only adds facts. So a type that programs can write out or match has one fact with all its parts.
A module `internal` is not promised, and neither is a hidden item that names one of its types.
"""

import json
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

from syntax import Json, Syntax, tagged

Listing = dict[str, set[str]]
# The kind of an item and the path of its definition are the same in the JSON of all crates.
Identity = tuple[str, ...]

EXHAUSTIVE = "exactly "
ALIAS = "is "
INTERNAL = "::internal::"
HIDDEN = {"other": "#[doc(hidden)]"}
AUTO_TRAITS = {"Send", "Sync", "Unpin", "UnwindSafe", "RefUnwindSafe"}
UNSTABLE_TRAITS = {"StructuralPartialEq", "TrivialClone"}


class Crate:
    def __init__(self, file: Path) -> None:
        self.json = json.loads(file.read_text())

    def item(self, number: int) -> Json:
        return self.json["index"].get(str(number))

    def identity(self, number: int) -> Identity:
        summary = self.json["paths"][str(number)]
        return (summary["kind"], *summary["path"])

    def exports(self, module: Json, path: str) -> Iterator[tuple[str, int]]:
        kind, content = tagged(module["inner"])
        for item in map(self.item, content["variants" if kind == "enum" else "items"]):
            export = item["inner"].get("use", item)
            target = self.item(export["id"])
            if export.get("is_glob"):
                yield from self.exports(target, path)
            elif target and "module" in target["inner"]:
                yield from self.exports(target, f"{path}::{export['name']}")
            # Macros can be exported only at the root, so an internal one begins with two underscores.
            elif export["name"] and not export["name"].startswith("__"):
                yield f"{path}::{export['name']}", export["id"]


class Api:
    """An item keeps the name that it has in `released`, as long as that path still leads to it."""

    def __init__(self, directory: Path, released: Listing) -> None:
        self.items: dict[Identity, tuple[Crate, Json]] = {}
        self.paths: dict[Identity, list[str]] = defaultdict(list)
        self.internal: dict[Identity, str] = {}
        self.names: dict[Identity, str] = {}
        self.pending: list[Identity] = []
        self.released = {
            path.removesuffix("()") for path, facts in released.items() if not any(it.startswith(ALIAS) for it in facts)
        }
        self.aliases: set[str] = set()
        crates = [Crate(file) for file in sorted(directory.glob("*.json"))]
        for crate in crates:
            own = (number for number, it in crate.json["paths"].items() if it["crate_id"] == 0 and crate.item(number))
            self.items |= {crate.identity(number): (crate, crate.item(number)) for number in own}
        for crate in crates:
            root = crate.item(crate.json["root"])
            for path, number in crate.exports(root, root["name"].removeprefix("cartwheel_")):
                identity = self.resolve(crate.identity(number))
                if INTERNAL in path:
                    self.internal[identity] = path
                    continue
                self.paths[identity].append(path)
                if path.rpartition("::")[2] != identity[-1]:
                    self.aliases.add(path)

    def resolve(self, identity: Identity) -> Identity:
        """Follows a `type` that only gives another name to a type of these crates."""
        if identity[0] != "type_alias" or identity not in self.items:
            return identity
        crate, item = self.items[identity]
        alias = item["inner"]["type_alias"]
        target = alias["type"].get("resolved_path")
        if not target or crate.identity(target["id"]) not in self.items:
            return identity
        unnamed = Syntax(lambda _: "_")
        is_renaming = unnamed.path(target) == "_" + unnamed.generics(alias["generics"])
        return self.resolve(crate.identity(target["id"])) if is_renaming else identity

    def name(self, identity: Identity) -> str:
        identity = self.resolve(identity)
        _, crate, *path = identity
        if identity not in self.items:
            # The private modules of other crates change with their versions.
            if crate not in ("std", "core", "alloc"):
                return f"{crate}::{path[-1]}"
            return f"{path[0]}::{path[-1]}" if path[0] in ("io", "fmt") and path[-1] != "Debug" else path[-1]
        if identity in self.internal and identity not in self.paths:
            return self.internal[identity]
        if identity not in self.names:
            # A program can get a value from a function, and use it, although its type has no public path.
            paths = self.paths.get(identity) or [f"{crate.removeprefix('cartwheel_')}::_::{path[-1]}"]
            self.names[identity] = min(paths, key=lambda it: (it not in self.released, it in self.aliases, len(it), it))
            self.pending.append(identity)
        return self.names[identity]

    def listing(self) -> Listing:
        listing: Listing = defaultdict(set)
        for identity, paths in self.paths.items():
            for path in set(paths) - {self.name(identity)}:
                listing[path].add(ALIAS + self.name(identity))
        while self.pending:
            identity = self.pending.pop()
            for path, fact in self.promised_facts(*self.items[identity], self.names[identity]):
                listing[path].add(fact)
        return dict(listing)

    def promised_facts(self, crate: Crate, item: Json, path: str, self_type: str = "Self") -> list[tuple[str, str]]:
        facts = list(self.facts(crate, item, path, self_type))
        is_function = "function" in item["inner"]
        is_internal = is_function and HIDDEN in item["attrs"] and any(INTERNAL in fact for _, fact in facts)
        return [] if is_internal else facts

    def facts(self, crate: Crate, item: Json, path: str, self_type: str = "Self") -> Iterator[tuple[str, str]]:
        syntax = Syntax(lambda number: self.name(crate.identity(number)), self_type)
        kind, of = tagged(item["inner"])
        members = []
        match kind:
            case "struct" | "enum" | "variant":
                yield path, kind + (syntax.generics(of["generics"]) if "generics" in of else "")
                numbers, brackets = parts(of)
                members = [crate.item(number) for number in numbers if number is not None]
                if None not in numbers and "non_exhaustive" not in item["attrs"]:
                    # Casts and comparisons show the order of variants.
                    names = [it["name"] for it in members]
                    yield path, EXHAUSTIVE + brackets.format(" ".join(names if kind == "enum" else sorted(names)))
                for number in of.get("impls", []):
                    yield from self.facts_of_impl(crate, crate.item(number)["inner"]["impl"], path, syntax)
            case "trait":
                members = list(map(crate.item, of["items"]))
                yield path, f"trait{syntax.generics(of['generics'])}: ({syntax.bounds(of['bounds'])})"
                yield path, f"requires ({' '.join(sorted(it['name'] for it in members if is_required(it)))})"
                if of["is_dyn_compatible"]:
                    yield path, "dyn"
                for number in of["implementations"]:
                    yield path, "for " + syntax.type(crate.item(number)["inner"]["impl"]["for"])
            case "function":
                head = "async fn" if of["header"]["is_async"] else "fn"
                yield path + "()", head + syntax.generics(of["generics"]) + syntax.signature(of["sig"])
                if of["header"]["is_const"]:
                    yield path + "()", "const"
            case "struct_field":
                yield path, syntax.type(of)
            case "constant" | "assoc_const" | "static":
                yield path, f"{'static' if kind == 'static' else 'const'} {syntax.type(of['type'])}"
            case "type_alias" | "assoc_type":
                target = syntax.type(of["type"]) if of["type"] else syntax.bounds(of["bounds"])
                yield path, f"type{syntax.generics(of['generics'])} = {target}"
            case "macro":
                yield path, kind
            case _:
                raise ValueError(f"{path}: unknown kind of item: {kind}")
        for member in members:
            yield from self.promised_facts(crate, member, f"{path}::{member['name']}")

    def facts_of_impl(self, crate: Crate, block: Json, path: str, syntax: Syntax) -> Iterator[tuple[str, str]]:
        if block["blanket_impl"] or block["is_negative"]:
            return
        members = list(filter(None, map(crate.item, block["items"])))
        target = syntax.type(block["for"])
        has_only_lifetimes = all("lifetime" in it["kind"] for it in block["generics"]["params"])
        is_general = has_only_lifetimes and target == path + syntax.generics(block["generics"])
        header = "" if is_general else f" for{syntax.generics(block['generics'])} {target}"
        if not block["trait"]:
            for member in members:
                for member_path, fact in self.promised_facts(crate, member, f"{path}::{member['name']}", target):
                    yield member_path, fact + header
            return
        trait = syntax.path(block["trait"])
        if block["is_synthetic"]:
            yield from [(path, trait)] * (trait in AUTO_TRAITS)
        elif trait not in UNSTABLE_TRAITS and INTERNAL not in trait:
            types = [(it["name"], it["inner"]["assoc_type"]["type"]) for it in members if "assoc_type" in it["inner"]]
            yield path, trait + header + "".join(sorted(f", {name} = {syntax.type(of)}" for name, of in types))


def parts(of: Json) -> tuple[list[int | None], str]:
    """Returns the variants or the fields, with `None` for private ones, and a format with their brackets."""
    if "variants" in of:
        return of["variants"], "{{{}}}"
    shape, fields = tagged(of["kind"])
    if shape == "tuple":
        return fields, "({})"
    if fields is None:
        return [], "a unit"
    return fields["fields"] + [None] * fields["has_stripped_fields"], "{{{}}}"


def is_required(member: Json) -> bool:
    kind, of = tagged(member["inner"])
    return not of[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[kind]]
