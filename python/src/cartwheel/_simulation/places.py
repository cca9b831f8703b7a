"""Finds the application's source line for a message, skipping lines in the libraries that it called."""

import linecache
import os
import traceback
from collections.abc import Iterable, Iterator
from types import FrameType
from typing import Any

Frames = Iterable[tuple[FrameType, int]]
"""Frames with their line numbers, innermost last."""

_CALLERS_MAX = 6
_RUNTIME = (os.path.dirname(os.path.dirname(__file__)) + os.sep, "<frozen ")
_LIBRARIES = (*_RUNTIME, os.path.dirname(os.__file__) + os.sep)


def is_own(file: str) -> bool:
    return not (file.startswith(_LIBRARIES) or _is_installed(file))


def _is_installed(file: str) -> bool:
    return ("site-packages" in file or "dist-packages" in file) and not file.startswith(_RUNTIME)


def stack(frame: FrameType | None) -> Frames:
    return list(traceback.walk_stack(frame))[::-1] if frame else []


def awaited(coroutine: Any) -> Iterator[tuple[FrameType, int]]:
    while frame := getattr(coroutine, "cr_frame", None):
        yield frame, frame.f_lineno
        coroutine = coroutine.cr_await


def _last_own(frames: Frames) -> tuple[str, int]:
    lines = [(frame.f_code.co_filename, line) for frame, line in frames]
    return max(reversed(lines), key=lambda entry: (is_own(entry[0]), _is_installed(entry[0])), default=("?", 0))


def place(frames: Frames) -> str:
    return _in_words(*_last_own(frames))


def callers(frames: Frames) -> list[str]:
    """Returns the application's innermost lines, innermost first."""
    frames = list(frames)
    lines = [(frame.f_code.co_filename, line) for frame, line in reversed(frames)]
    own = dict.fromkeys(_in_words(file, line) for file, line in lines if is_own(file))
    return list(own)[:_CALLERS_MAX] or [place(frames)]


def _in_words(file: str, line: int) -> str:
    return text(f"{file.removeprefix(os.getcwd() + os.sep)}:{line}")


def mistake(exception: BaseException) -> dict[str, str]:
    frames = list(traceback.walk_tb(exception.__traceback__))
    what = str(exception) or linecache.getline(*_last_own(frames)).strip()
    message = what if type(exception) is AssertionError else f"{type(exception).__name__}: {what}"
    return {"place": place(frames), "message": text(message)}


def text(value: object) -> str:
    """Escapes lone surrogates, which JSON cannot carry."""
    return str(value).encode(errors="backslashreplace").decode()
