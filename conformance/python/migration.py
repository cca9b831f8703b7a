"""Checks which changes `examples/python/migrate.py` copies, and which ones it keeps, between buckets of one cluster at RIAK_PB_PORT.

The cluster has the bucket types of conformance/types.sh. The exit status is 1 if a check has failed.
"""
import os
import sys
import traceback
import uuid

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../examples/python"))
import migrate  # noqa: E402
import riak.bucket  # noqa: E402


def put(bucket, key, number):
    item = bucket.get(key)
    item.content_type, item.encoded_data = "text/plain", b"%d" % number
    item.store()


def increment(bucket, key, number):
    counter = bucket.get(key)
    counter.increment(number)
    counter.store()


def add(bucket, key, number):
    elements = bucket.get(key)
    elements.add(str(number))
    elements.store()


def value(bucket, key):
    return bucket.get(key).value


def put_siblings(bucket, key, number):
    vclock = bucket.get(key).vclock
    for sibling in (number, number + 10):
        item = bucket.new(key)
        item.vclock = vclock
        item.content_type, item.encoded_data = "text/plain", b"%d" % sibling
        item.usermeta, item.links, item.indexes = {"by": str(sibling)}, [("b", "k", "next")], {("n_int", sibling)}
        item.store(return_body=False)


def siblings(bucket, key):
    found = bucket.get(key).siblings
    return sorted((one.encoded_data, sorted(one.usermeta.items()), sorted(one.links), sorted(one.indexes)) for one in found)


def replace_register(bucket, key, number):
    fields = bucket.get(key)
    for name, kind in list(fields.value):
        if kind == "register":
            del fields.registers[name]
    fields.registers["r%d" % number].assign("x")
    fields.counters["n"].increment(number)
    fields.store()


# For each kind of value: the bucket type, a function that changes a value, and one that reads it.
KINDS = {
    "object": ("plain", put, lambda bucket, key: bucket.get(key).encoded_data),
    "siblings": ("plain", put_siblings, siblings),
    "map": ("maps", replace_register, value),
    "counter": ("counters", increment, value),
    "set": ("sets", add, value),
    "counter of Riak 1.4": ("default", riak.bucket.RiakBucket.update_counter, riak.bucket.RiakBucket.get_counter),
}


def check(client, bucket_type, change, read):
    old, new = (client.bucket_type(bucket_type).bucket("b-" + uuid.uuid4().hex) for _ in range(2))

    def copy(failures, **options):
        assert migrate.copy_bucket("b", old, new, **options) == failures, "not %d failures" % failures

    for number in (1, 2):
        change(old, "k", number)
        copy(0)
        assert read(new, "k") == read(old, "k"), "a change in the old cluster was not copied"
    change(new, "k", 4)
    kept = read(new, "k")
    copy(1)
    assert read(new, "k") == kept != read(old, "k"), "a change in the new cluster was replaced"
    copy(0, replace=True)
    assert read(new, "k") == read(old, "k"), "--replace did not replace it"
    migrate.RiakObject(client, new, "k").reload().delete()
    copy(1)
    assert not migrate.RiakObject(client, new, "k").reload().exists, "a deleted key was copied again"


failed = 0
cluster = migrate.client("127.0.0.1:" + os.environ["RIAK_PB_PORT"])
for kind, parts in KINDS.items():
    try:
        check(cluster, *parts)
        print("ok      " + kind)
    except Exception:  # The client has many types of errors.
        failed = 1
        print("FAILED  " + kind)
        traceback.print_exc(file=sys.stdout)
sys.stdout.flush()
os._exit(failed)
