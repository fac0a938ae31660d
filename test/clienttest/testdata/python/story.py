"""What every Python client is asked to do; see ../doc.go for the commands.

A client's file hands `tell` an object with a method for each command. All write the
same records and print what they read in the same way, so that one can be held against
the other.
"""

import itertools
import json
import os
import sys
import time

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
RECORDS = 10  # of each codec
BROKER_COUNT: int = int(os.environ.get("BROKER_COUNT", "1"))
SETTINGS: dict[str, str] = json.loads(os.environ.get("CLIENT_SETTINGS", "{}"))
PATIENCE_SECONDS = 60
COUNT_PAUSE_SECONDS = 0.2  # between the transactions of count


def records(client, codec):
    """The key, value and headers of what a client writes in one codec. The last has no value."""
    for number in range(RECORDS):
        key = f"{client}-{codec}-{number}"
        value = None if number == RECORDS - 1 else (key + " ") * 20
        yield key.encode(), value and value.encode(), [("origin", client.encode())]


def show(key, value, headers):
    """Prints a record that was read."""
    print(key.decode(), "null" if value is None else value.decode().strip(),
          ",".join(f"{name}:{content.decode()}" for name, content in headers or ()), sep="\t", flush=True)


def lines():
    """Yields the words of each input line, and reports when the caller has sent them."""
    for line in sys.stdin.buffer:
        yield line.split()
        print("done", flush=True)


def until(what, happened):
    """Calls happened, which takes its time, until it is true."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not happened():
        if time.monotonic() > deadline:
            sys.exit(f"never happened: {what}")


def numbers():
    """Yields 1, 2, 3, ... with a pause after each."""
    for number in itertools.count(1):
        yield number
        time.sleep(COUNT_PAUSE_SECONDS)


def expect(what, got, wanted):
    if got != wanted:
        sys.exit(f"{what}: got {got!r}, not {wanted!r}")


def tell(client):
    command, arguments = sys.argv[1], sys.argv[2:]
    getattr(client, command)(*arguments)
