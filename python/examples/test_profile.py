"""A reader that takes the first sibling drops the others with its next write. The fix merges them field by field.

Each field of the profile holds the number of the edit that last set it.
"""

import cartwheel


def first_sibling(siblings):
    return siblings[0] if siblings else {}


def latest_of_each_field(siblings):
    return dict(sorted(field for sibling in siblings for field in sibling.items()))


class Site(cartwheel.App):
    merge = staticmethod(first_sibling)

    def __init__(self):
        self.saved = {}

    @cartwheel.visit
    def edit(self, v):
        change = {v.random.choice(["name", "city", "phone", "photo"]): v.id}
        v.client.update_json("profiles", "alice", lambda siblings: latest_of_each_field([self.merge(siblings), change]))
        self.saved.update(change)

    def check(self, v):
        profile = self.merge(v.client.get("profiles", "alice").json_values)
        for field, number in self.saved.items():
            assert profile.get(field, 0) >= number, f"edit {number} of {field} is lost"


class FixedSite(Site):
    merge = staticmethod(latest_of_each_field)


def test_the_first_sibling_loses_edits(expect_story):
    expect_story(Site, "is lost")


def test_a_merge_by_field_keeps_all_edits():
    cartwheel.fuzz(FixedSite, "shopping-cart", seeds=1)
