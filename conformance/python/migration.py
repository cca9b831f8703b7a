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


# For each kind of value: the bucket type, a function that changes a value, and one that reads it.
KINDS = {
    "object": ("plain", put, lambda bucket, key: bucket.get(key).encoded_data),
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
