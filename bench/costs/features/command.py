"""The `cartwheel` command, with one process for each step."""

import json
import resource
import time
from pathlib import Path

from clients import TIMEOUT_SECONDS
from cluster import Cluster
from programs import BenchmarkError, run

from .direct import Direct
from .steps import INDEX, Step, weight

# The exit statuses of `get` for one value, for none, and for siblings.
GET_STATUSES = (0, 3, 4)


class Command(Direct):
    verbs = frozenset(
        {"put", "update", "get", "delete", "fetch", "keys", "buckets"}
        | {"import", "export", "size", "delete_bucket", "expire", "add_user", "users"}
    )

    def __init__(self, cluster: Cluster, folder: Path) -> None:
        self.cluster = cluster
        self.file = folder / "data"

    def cpu_seconds(self) -> float:
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return usage.ru_utime + usage.ru_stime

    def execute(self, step: Step) -> int:
        bucket = ["--type", step.bucket_type, step.bucket]
        match step.verb:
            case "put":
                options = [f"--meta={name}={text}" for name, text in step.meta.items()]
                options += [f"--index={INDEX}={term}" for term in step.terms]
                options += [f"--ttl={step.ttl}"] if step.ttl else []
                self.call("put", *bucket, step.key, "--file", self.file_with(step.value), "--blind", *options)
            case "update":
                self.call("put", *bucket, step.key, "--file", self.file_with(step.value), "--keep-metadata")
            case "delete":
                self.call("delete", *bucket, step.key)
            case "import":
                self.call("import", self.file_with(step.value), "--repeated-key=last")
            case "expire":
                self.import_and_expire(step.value)
            case "add_user":
                self.call("admin", "security", "add-user", step.key)
            case "get":
                values = json.loads(self.call("get", *bucket, step.key, "--json", statuses=GET_STATUSES))["values"]
                terms = sum(len(terms.split(", ")) for one in values for terms in one["indexes"].values())
                return terms + sum(len(one["value"]) + len(one["meta"]) for one in values)
            case "fetch":
                return weight(json.loads(self.call("get", *bucket, step.key, "--json"))["value"])
            case "keys":
                return self.call("keys", *bucket).count("\n")
            case "buckets":
                return self.call("bucket", "list", "--type", step.bucket_type).count("\n")
            case "export":
                return self.count_keys("export", self.file, "--force", "--bucket", step.bucket)
            case "size":
                return self.count_keys("bucket", "size", *bucket)
            case "delete_bucket":
                return self.count_keys("bucket", "delete", *bucket, "--yes")
            case "users":
                return self.call("admin", "security", "print-users").count(step.key)
        return 0

    def file_with(self, text: str) -> Path:
        self.file.write_text(text)
        return self.file

    def count_keys(self, *words: object) -> int:
        return int(json.loads(self.call(*words, "--json"))["keys"])

    def call(self, *words: object, statuses: tuple[int, ...] = (0,)) -> str:
        return run(self.cluster.binary, *words, f"--node=http://127.0.0.1:{self.cluster.ports[0]}", statuses=statuses)

    def import_and_expire(self, rows: str) -> None:
        keys = self.cluster.metric("cartwheel_keys")
        self.call("import", self.file_with(rows))
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while self.cluster.metric("cartwheel_keys") > keys:
            if time.monotonic() > deadline:
                raise BenchmarkError("the values did not expire")
            time.sleep(0.2)
