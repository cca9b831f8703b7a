"""Wish lists with FastAPI: `uvicorn fastapi_wishes:app`. The /v1 routes have a bug, which /v2 fixes."""

import os
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from typing import Annotated, Literal
from uuid import UUID, uuid4

from fastapi import Depends, FastAPI
from fastapi.responses import JSONResponse
from pydantic import BaseModel, Field

import cartwheel

db = cartwheel.AsyncClient(os.environ.get("CARTWHEEL_NODES", "127.0.0.1:8098").split(","))


@asynccontextmanager
async def lifespan(app):
    async with db:
        yield


app = FastAPI(lifespan=lifespan)


class Wish(BaseModel):
    title: str
    id: UUID = Field(default_factory=uuid4)
    added_at: datetime = Field(default_factory=lambda: datetime.now(UTC))


def newest_list(siblings):
    # The newest list is missing any wishes that were added concurrently.
    return max(siblings, key=lambda wishes: wishes[-1]["added_at"], default=[])


def all_wishes(siblings):
    return list({wish["id"]: wish for wishes in siblings for wish in wishes}.values())


def merge_of(version: Literal["v1", "v2"]):
    return newest_list if version == "v1" else all_wishes


Merge = Annotated[object, Depends(merge_of)]


@app.post("/{version}/users/{user}/wishes", status_code=201)
async def add_wish(user: str, wish: Wish, merge: Merge) -> Wish:
    await db.update_json("wishes", user, lambda siblings: [*merge(siblings), wish.model_dump(mode="json")])
    return wish


@app.get("/{version}/users/{user}/wishes")
async def list_wishes(user: str, merge: Merge) -> list[Wish]:
    found = await db.get("wishes", user)
    return merge(found.json_values)


@app.exception_handler(cartwheel.Error)
async def store_is_unavailable(request, error):
    return JSONResponse({"error": str(error)}, status_code=503)
