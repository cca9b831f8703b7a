"""Typical mistakes in updates that span several keys. `cartwheel.fuzz` finds all of them with no options.

Each application is correct, and each subclass has one mistake, at the line that is marked.
"""

import contextlib
import inspect
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest

import cartwheel
from cartwheel import Client, Visit


def union(siblings: Iterable[Iterable[Any]]) -> set[Any]:
    return set().union(*siblings)


class Avatars(cartwheel.App):
    """A user points to an image, so the image is stored first."""

    def upload(self, db: Client, image: str) -> None:
        db.put("images", image, b"pixels")
        db.update_json("users", "alice", lambda _: image)

    @cartwheel.visit
    def change(self, v: Visit) -> None:
        self.upload(v.client, f"image-{v.id}")

    def check(self, v: Visit) -> None:
        for image in v.client.get("users", "alice").json_values:
            assert v.client.get("images", image).is_found, "the avatar points to nothing"


class PointerFirst(Avatars):
    def upload(self, db: Client, image: str) -> None:
        db.update_json("users", "alice", lambda _: image)  # here
        db.put("images", image, b"pixels")


class SwallowedError(Avatars):
    def upload(self, db: Client, image: str) -> None:
        with contextlib.suppress(cartwheel.Error):
            db.put("images", image, b"pixels")  # here
        db.update_json("users", "alice", lambda _: image)


class UndoAfterTimeout(Avatars):
    def upload(self, db: Client, image: str) -> None:
        db.put("images", image, b"pixels")
        try:
            db.update_json("users", "alice", lambda _: image)
        except cartwheel.Error:
            db.delete("images", image)  # here
            raise


class Bank(cartwheel.App):
    """A transfer is stored before it is booked on two accounts, so that a later job can finish it."""

    def book(self, db: Client, account: str, transfer: int) -> None:
        db.update_json("accounts", account, lambda siblings: sorted({transfer, *union(siblings)}))

    def transfer(self, db: Client, number: int) -> None:
        db.put("pending", str(number), number)
        self.finish(db, number)

    def finish(self, db: Client, number: int) -> None:
        self.book(db, "debits", number)
        self.book(db, "credits", number)
        db.delete("pending", str(number))

    @cartwheel.visit
    def pay(self, v: Visit) -> None:
        self.transfer(v.client, v.id)

    def check(self, v: Visit) -> None:
        for number in v.client.keys("pending"):
            self.finish(v.client, int(number))
        debits, credits = (union(v.client.get("accounts", key).json_values) for key in ("debits", "credits"))
        assert debits == credits, "money is lost"


class RetryInsteadOfIntent(Bank):
    def transfer(self, db: Client, number: int) -> None:
        for account in ("debits", "credits"):
            while True:
                with contextlib.suppress(cartwheel.Error):
                    self.book(db, account, number)  # here
                    break
                time.sleep(5)


class IntentRemovedEarly(Bank):
    def finish(self, db: Client, number: int) -> None:
        self.book(db, "debits", number)
        db.delete("pending", str(number))  # here
        self.book(db, "credits", number)


class LongestSibling(Bank):
    def book(self, db: Client, account: str, transfer: int) -> None:
        found = db.get("accounts", account)  # here
        db.put("accounts", account, sorted({transfer, *max(found.json_values, key=len, default=[])}), found.context)


class Mail(cartwheel.App):
    """An inbox lists its messages. The test learns of failed deliveries only from their errors."""

    def __init__(self) -> None:
        self.delivered: set[int] = set()
        self.unknown: set[int] = set()

    def inbox(self, db: Client, user: str) -> cartwheel.Object:
        return db.get("inboxes", user)

    def add(self, db: Client, user: str, message: int) -> None:
        found = self.inbox(db, user)
        db.put("inboxes", user, sorted({message, *union(found.json_values)}), found.context)

    @cartwheel.visit
    def deliver(self, v: Visit) -> None:
        try:
            v.client.put("messages", str(v.id), "hello")
            self.add(v.client, v.random.choice(["alice", "bob"]), v.id)
            self.delivered.add(v.id)
        except cartwheel.Error:
            self.unknown.add(v.id)

    @cartwheel.visit
    def browse(self, v: Visit) -> None:
        self.inbox(v.client, "alice")

    def check(self, v: Visit) -> None:
        listed = union(union(self.inbox(v.client, user).json_values) for user in ("alice", "bob"))
        assert self.delivered <= listed, "a message is lost"
        assert set(map(int, v.client.keys("messages"))) <= self.delivered | self.unknown, "nobody sent a message"


class OnlyHundred(Mail):
    def add(self, db: Client, user: str, message: int) -> None:
        found = self.inbox(db, user)
        db.put("inboxes", user, sorted({message, *union(found.json_values)})[-100:], found.context)  # here


class FailedReadAsDone(Mail):
    def add(self, db: Client, user: str, message: int) -> None:
        try:
            found = db.get("inboxes", user)  # here
        except cartwheel.Error:
            return
        db.put("inboxes", user, sorted({message, *union(found.json_values)}), found.context)


MISTAKES = [
    (PointerFirst, "update half done"),
    (SwallowedError, "it swallowed this failure"),
    (UndoAfterTimeout, "But the write took effect"),
    (RetryInsteadOfIntent, "Without crashes, the run passes"),
    (IntentRemovedEarly, "update half done"),
    (LongestSibling, "The code after that read must merge them"),
    (OnlyHundred, "That dropped the item"),
    (FailedReadAsDone, "it swallowed this failure"),
]


def marked_line(app: type[cartwheel.App]) -> str:
    lines, first = inspect.getsourcelines(app)
    (offset,) = [offset for offset, line in enumerate(lines) if line.endswith("# here\n")]
    return f"test_several_keys.py:{first + offset}"


@pytest.mark.parametrize(("mistake", "cause"), MISTAKES, ids=[mistake.__name__ for mistake, _ in MISTAKES])
def test_the_mistake_is_found_and_its_line_named(mistake: type[cartwheel.App], cause: str, tmp_path: Path) -> None:
    with pytest.raises(cartwheel.Failure) as caught:
        cartwheel.fuzz(mistake, failures=tmp_path)
    print(caught.value)
    why = str(caught.value).split("\nwhy\n")[1].split("\n\n")[0]
    assert cause in why and marked_line(mistake) in why


@pytest.mark.parametrize("app", [Avatars, Bank, Mail])
def test_the_correct_application_passes(app: type[cartwheel.App]) -> None:
    """`CARTWHEEL_SEEDS=100` runs as many seeds as `fuzz` does by default."""
    assert "crashed" in cartwheel.fuzz(app, seeds=10).text
