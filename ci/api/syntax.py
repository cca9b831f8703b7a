"""Writes the types, bounds and signatures of rustdoc's JSON in the syntax of Rust."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

Json = Any


def tagged(value: Json) -> tuple[str, Json]:
    """Returns the variant of an enum that serde has written, and its content."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def angled(parts: list[str]) -> str:
    return f"<{', '.join(parts)}>" if parts else ""


@dataclass(frozen=True)
class Syntax:
    name_of: Callable[[int], str]
    self_type: str = "Self"

    def type(self, value: Json) -> str:
        match tagged(value):
            case "resolved_path", path:
                return self.path(path)
            case "generic" | "primitive", name:
                return self.self_type if name == "Self" else str(name)
            case "tuple", parts:
                return f"({', '.join(map(self.type, parts))})"
            case "slice", element:
                return f"[{self.type(element)}]"
            case "array", array:
                return f"[{self.type(array['type'])}; {array['len']}]"
            case "borrowed_ref", to:
                lifetime = f"{to['lifetime']} " if to["lifetime"] else ""
                return f"&{lifetime}{'mut ' * to['is_mutable']}{self.type(to['type'])}"
            case "impl_trait", bounds:
                return f"impl {self.bounds(bounds)}"
            case "dyn_trait", of:
                traits = [self.path(it["trait"]) for it in of["traits"]]
                return "dyn " + " + ".join(filter(None, [*traits, of["lifetime"]]))
            case "function_pointer", function:
                return "fn" + self.signature(function["sig"])
            case "qualified_path", path:
                return f"{self.type(path['self_type'])}::{path['name']}"
        raise ValueError(f"unknown kind of type: {value}")

    def path(self, path: Json) -> str:
        name = self.name_of(path["id"])
        if not path["args"]:
            return name
        kind, args = tagged(path["args"])
        if kind == "parenthesized":
            return name + self.call(list(map(self.type, args["inputs"])), args["output"])
        constraints = [f"{it['name']} = {self.argument(it['binding'])}" for it in args["constraints"]]
        return name + angled([it for it in map(self.argument, args["args"]) if it != "'_"] + constraints)

    def argument(self, value: Json) -> str:
        match tagged(value):
            case "type", inner:
                return self.type(inner)
            case "equality", inner:
                return self.argument(inner)
            case "constraint", bounds:
                return f"impl {self.bounds(bounds)}"
            case "const", constant:
                return str(constant["expr"])
            case "lifetime" | "outlives" | "param", name:
                return str(name)
            case "trait_bound", bound:
                return ("?" if bound["modifier"] == "maybe" else "") + self.path(bound["trait"])
            case "use", captures:
                return f"use<{', '.join(map(self.argument, captures))}>"
        raise ValueError(f"unknown kind of argument or bound: {value}")

    def bounds(self, bounds: Json) -> str:
        return " + ".join(sorted(map(self.argument, bounds)))

    def generics(self, generics: Json) -> str:
        parts = []
        for parameter in generics["params"]:
            _, of = tagged(parameter["kind"])
            if not of.get("is_synthetic"):
                bounds = self.bounds(of.get("bounds", [])) or " + ".join(of.get("outlives", []))
                parts.append(parameter["name"] + (bounds and f": {bounds}"))
        for kind, of in map(tagged, generics["where_predicates"]):
            if kind == "lifetime_predicate":
                parts.append(f"{of['lifetime']}: {' + '.join(of['outlives'])}")
            else:
                parts.append(f"{self.type(of['type'])}: {self.bounds(of['bounds'])}")
        return angled(parts)

    def signature(self, signature: Json) -> str:
        receiver = Syntax(self.name_of, "self")
        inputs = [(receiver if name == "self" else self).type(of) for name, of in signature["inputs"]]
        return self.call(inputs, signature["output"])

    def call(self, inputs: list[str], output: Json) -> str:
        return f"({', '.join(inputs)})" + (f" -> {self.type(output)}" if output else "")
