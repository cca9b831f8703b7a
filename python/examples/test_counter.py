"""A read-modify-write counter loses concurrent increments. The counter data type does not."""

import cartwheel


class Blog(cartwheel.App):
    def __init__(self):
        self.tried = self.confirmed = 0

    def add_like(self, client):
        client.update_json("posts", "likes", lambda siblings: max(siblings, default=0) + 1)

    def likes(self, client):
        return max(client.get("posts", "likes").json_values, default=0)

    @cartwheel.visit
    def like(self, v):
        self.tried += 1
        self.add_like(v.client)
        self.confirmed += 1

    def check(self, v):
        # A like that ended with an error may or may not count.
        likes = self.likes(v.client)
        assert self.confirmed <= likes <= self.tried, f"the post has {likes} likes instead of {self.confirmed}"


class FixedBlog(Blog):
    bucket_types = {"counters": {"datatype": "counter"}}

    def add_like(self, client):
        client.counter("posts", "likes", bucket_type="counters").increment()

    def likes(self, client):
        return client.counter("posts", "likes", bucket_type="counters").fetch()


def test_reading_and_writing_loses_likes(expect_story):
    expect_story(Blog, "likes instead of")


def test_a_counter_counts_each_like_once():
    cartwheel.fuzz(FixedBlog, "shopping-cart", seeds=1)
