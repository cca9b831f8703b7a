"""Runs steps with the Python client, as `driver.py` describes.

python -m features.python_driver python|asyncio HOST:PORT
"""

import asyncio
import inspect
import json
import sys
from typing import Any

import cartwheel

from .steps import FIRST, INDEX, LAST, Step, weight


async def finished(result: Any) -> Any:
    """Lets one function call either client."""
    return await result if inspect.isawaitable(result) else result


async def execute(client: Any, handles: dict[tuple[str, str], Any], step: Step) -> int:
    bucket, key, typed = step.bucket, step.key, {"bucket_type": step.bucket_type}
    content = {"meta": step.meta, "indexes": {INDEX: step.terms}, "ttl": step.ttl, **typed}
    match step.verb:
        case "put" | "put_if_absent":
            await finished(client.put(bucket, key, step.value, if_none_match=step.verb != "put", **content))
        case "put_if_unchanged":
            context = (await finished(client.get(bucket, key, **typed))).context
            await finished(client.put(bucket, key, step.value, context, if_not_modified=True, **content))
        case "update":
            await finished(client.update(bucket, key, lambda _: step.value, **typed))
        case "delete":
            await finished(client.delete(bucket, key, **typed))
        case "change":
            await finished(change(handle_of(client, handles, step), step.change))
        case "set_props":
            await finished(client.set_props(bucket, {"ttl": step.ttl}, **typed))
        case "get":
            found = (await finished(client.get(bucket, key, **typed))).contents
            return sum(len(one.value) + len(one.meta) + len(one.indexes.get(INDEX, ())) for one in found)
        case "fetch":
            return weight(await finished(handle_of(client, handles, step).fetch()))
        case "keys":
            return len(await finished(client.keys(bucket, **typed)))
        case "buckets":
            return len(await finished(client.buckets(**typed)))
        case "query":
            keys = client.query(bucket, step.index, FIRST, LAST, **typed)
            return len([key async for key in keys] if inspect.isasyncgen(keys) else list(keys))
        case "props":
            return int((await finished(client.props(bucket, **typed)))["ttl"])
    return 0


def handle_of(client: Any, handles: dict[tuple[str, str], Any], step: Step) -> Any:
    if (step.bucket, step.key) not in handles:
        create = getattr(client, step.bucket_type.replace("gset", "set"))
        handles[step.bucket, step.key] = create(step.bucket, step.key, bucket_type=step.bucket_type)
    return handles[step.bucket, step.key]


def change(handle: Any, operation: dict[str, Any]) -> Any:
    if "increment" in operation:
        return handle.increment(operation["increment"])
    if "add_all" in operation:
        return handle.add(*operation["add_all"])
    if "remove_all" in operation:
        return handle.remove(*operation["remove_all"])
    return handle.update(operation.get("update"), remove=operation.get("remove", ()))


async def main(style: str, node: str) -> None:
    client = cartwheel.AsyncClient(node) if style == "asyncio" else cartwheel.Client(node)
    while line := sys.stdin.readline():
        steps = [Step(**fields) for fields in json.loads(line)]
        handles: dict[tuple[str, str], Any] = {}
        print(flush=True)
        sys.stdin.readline()
        print([await execute(client, handles, step) for step in steps], flush=True)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
