"""A reader that takes the newest sibling loses wishes. The module under test is unaware of the simulator."""

import asyncio
from pathlib import Path

from fastapi.testclient import TestClient
from fastapi_wishes import app
from httpx import ASGITransport, AsyncClient

import cartwheel

SCENARIO = Path(__file__).with_name("partitions.toml")
USERS = ["alice", "bob"]


class Site(cartwheel.App):
    version = "v1"

    def __init__(self):
        self.http = AsyncClient(transport=ASGITransport(app), base_url=f"http://test/{self.version}")
        self.confirmed = set()

    @cartwheel.visit
    async def wish(self, v):
        response = await self.http.post(f"/users/{v.random.choice(USERS)}/wishes", json={"title": f"book {v.id}"})
        assert response.status_code in (201, 503)
        if response.status_code == 201:
            self.confirmed.add(response.json()["title"])
        await asyncio.sleep(0.2)

    async def check(self, v):
        responses = await asyncio.gather(*(self.http.get(f"/users/{user}/wishes") for user in USERS))
        lost = self.confirmed - {wish["title"] for response in responses for wish in response.json()}
        assert not lost, f"wishes are lost: {sorted(lost)}"


class FixedSite(Site):
    version = "v2"


def test_the_newest_sibling_loses_wishes(expect_story, expect_replay):
    expect_replay(Site, expect_story(Site, "wishes are lost", SCENARIO))


def test_a_merge_of_all_siblings_keeps_them():
    cartwheel.fuzz(FixedSite, SCENARIO, seeds=3)


def test_the_same_module_runs_on_real_nodes(deployed):
    with TestClient(deployed("fastapi_wishes")) as http:
        added = [http.post(f"/{version}/users/alice/wishes", json={"title": "tea"}).json() for version in ("v1", "v2")]
        assert http.get("/v2/users/alice/wishes").json() == added
