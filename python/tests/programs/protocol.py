"""The program's side of `cartwheel fuzz -- COMMAND`."""

import os
import socket
import threading


def serve(visits, reset=lambda: None, errors=(OSError,), greeting="version 2"):
    """Calls each visit with its ID and its two ports. `errors` are the exceptions of failed requests."""
    control = socket.create_connection(("127.0.0.1", int(os.environ["CARTWHEEL_FUZZ_PORT"])))
    control.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    control.sendall(f"{greeting}\nvisits {' '.join(visits)}\n".encode())

    def run(number, name, _seed, _time, http, pb):
        try:
            visits[name](int(number), int(http), int(pb))
            line = f"ok {number}"
        except errors as error:
            line = f"error {number} {error!r}"
        except Exception as error:  # noqa: BLE001
            line = f"fail {number} {error!r}"
        control.sendall(f"{line}\n".encode())

    for verb, *words in map(str.split, control.makefile()):
        if verb == "reset":
            reset()
        elif verb == "visit":
            threading.Thread(target=run, args=words, daemon=True).start()
