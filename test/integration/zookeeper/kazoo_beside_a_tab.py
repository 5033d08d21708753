"""A kazoo client that shares an ensemble with a browser tab.

Prints what it sees, one line each, and reads what to do next from standard input.
"""

import sys

from kazoo.client import KazooClient
from kazoo.exceptions import LockTimeout


def say(word):
    print(word, flush=True)


client = KazooClient(hosts=sys.argv[1], timeout=10.0)
client.start(timeout=15)


def watched(event):
    say("told " + event.type)


client.sync("/")
say("there" if client.exists("/of-the-tab", watch=watched) else "not there")
# The guide's line, which makes `lock` with `client`.
exec(sys.argv[2])
for line in sys.stdin:
    word = line.strip()
    if word == "lock":
        lock.acquire(timeout=10)
        say("locked")
    elif word == "unlock":
        lock.release()
        say("unlocked")
    elif word == "try":
        try:
            lock.acquire(timeout=1)
            say("got it")
        except LockTimeout:
            say("excluded")
    elif word == "end":
        break
client.stop()
client.close()
say("ended")
