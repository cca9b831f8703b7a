"""Runs the unmodified test suite of the PyPI package `riak` 2.7.0 against a node.

    conformance.py pbc|http [--security] [--only WORDS]

The cases are those in `must-pass.txt`, which Riak KV 3.2.3 passes. With --security, only the cases that need security run,
and without it, only the others. The exit status is 1 if a case fails or is skipped.

The suite reads the address of the node from RIAK_TEST_HOST, RIAK_TEST_PB_PORT and RIAK_TEST_HTTP_PORT, and the certificates
from RIAK_TEST_SECURITY_*. The node has the bucket types of prepare.sh.
"""
import argparse
import os
import signal
import socket
import sys
import unittest
import warnings

warnings.simplefilter("ignore")
CASE_SECONDS = 60
KEYS = 20000
# The suite runs only the parts whose variables are set.
PARTS = ["BTYPES", "CLIENT", "DATATYPES", "INDEXES", "KV", "MAPREDUCE", "POOL", "RESOLVE"]


class TooLong(Exception):
    pass


def too_long(*_):
    raise TooLong("took more than %d s" % CASE_SECONDS)


def resolve_riak_test():
    """Resolves the host name `riak-test`, which the suite uses, without a change of this machine's hosts file."""
    host = os.environ.get("RIAK_TEST_HOST", "127.0.0.1")
    for name in ("gethostbyname", "getaddrinfo"):
        ask = getattr(socket, name)
        setattr(socket, name, lambda asked, *rest, _ask=ask, **named: _ask(host if asked == "riak-test" else asked, *rest, **named))


def store_many_keys(protocol):
    """Stores so many keys that they cannot be listed within a millisecond, as test_stream_keys_timeout expects. The thousand
    keys that it stores itself can be."""
    from concurrent.futures import ThreadPoolExecutor

    from riak import RiakClient
    from riak.tests import HOST, HTTP_PORT, PB_PORT
    client = RiakClient(protocol=protocol, host=HOST, pb_port=PB_PORT, http_port=HTTP_PORT)
    bucket = client.bucket("random_key_bucket")
    if not bucket.get("many-0").exists:
        with ThreadPoolExecutor(8) as threads:
            list(threads.map(lambda number: bucket.new("many-%d" % number, data={}).store(), reversed(range(KEYS))))
    client.close()


class Outcome(unittest.TestResult):
    """Prints the result of each case when it ends."""

    def __init__(self):
        super().__init__()
        self.bad = []

    def say(self, word, test, why=""):
        if word != "ok":
            self.bad.append(test.id())
        print("%-8s%s %s" % (word, test.id(), why.strip().splitlines()[-1][:300] if why else ""), flush=True)

    def startTest(self, test):
        super().startTest(test)
        signal.alarm(CASE_SECONDS)

    def stopTest(self, test):
        signal.alarm(0)
        super().stopTest(test)

    def addSuccess(self, test):
        self.say("ok", test)

    addExpectedFailure = lambda self, test, error: self.say("ok", test)

    def addError(self, test, error):
        self.say("FAILED", test, "%s: %s" % (error[0].__name__, error[1]))

    addFailure = addError

    def addSkip(self, test, why):
        self.say("SKIPPED", test, why)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("protocol", choices=["pbc", "http"])
    parser.add_argument("--security", action="store_true")
    parser.add_argument("--only", default="")
    options = parser.parse_args()
    os.environ["RIAK_TEST_PROTOCOL"] = options.protocol
    os.environ["RUN_SECURITY"] = "1" if options.security else "0"
    os.environ.update({"RUN_" + part: "1" for part in PARTS})
    os.environ.update({"RUN_" + part: "0" for part in ("SEARCH", "TIMESERIES", "YZ")})
    sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../examples/python"))
    import compat  # noqa: F401
    if options.security:
        resolve_riak_test()
        import riak.tests
        # The suite's own list has only key exchanges without forward secrecy, up to TLS 1.2.
        riak.tests.SECURITY_CIPHERS = None
        riak.tests.SECURITY_CREDS._ciphers = None
    here = os.path.dirname(os.path.abspath(__file__))
    with open(os.path.join(here, "must-pass.txt")) as lines:
        cases = [line.split() for line in lines if not line.startswith("#")]
    # One of the cases about security needs it to be off.
    wants_security = lambda case: case.startswith("test_security.") and "test_security_disabled" not in case
    wanted = [
        case for protocol, case in cases
        if protocol == options.protocol and wants_security(case) == options.security and options.only in case
    ]
    if any(case.endswith("test_stream_keys_timeout") for case in wanted):
        store_many_keys(options.protocol)
    signal.signal(signal.SIGALRM, too_long)
    suite = unittest.TestSuite(unittest.defaultTestLoader.loadTestsFromName("riak.tests." + case) for case in wanted)
    outcome = Outcome()
    suite.run(outcome)
    # If the setup of a class fails, its cases do not run.
    not_run = len(wanted) - outcome.testsRun
    passed = outcome.testsRun - len(set(outcome.bad))
    print("%s%s: %d of %d passed" % (options.protocol, " with security" if options.security else "", passed, len(wanted)))
    if not_run:
        print("%d were not run" % not_run)
    sys.stdout.flush()
    # The threads of the client would keep the process running.
    os._exit(0 if passed == len(wanted) else 1)


if __name__ == "__main__":
    main()
