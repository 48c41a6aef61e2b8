# SPDX-License-Identifier: Apache-2.0
# What the programs of ../steady-clients.ts do, whichever Python library they use. All that happens is printed as a line of JSON.
import json
import sys
import threading
import time

BOOTSTRAP, TOPIC, PARTITIONS, ROUND_MS, CODECS = sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4]), sys.argv[5:]
SEEK_OFFSET = 7
# Clients send uncompressed what would not shrink.
VALUE_BYTES = 200
printing = threading.Lock()
numbers = {"acknowledged": set(), "consumed": set()}


def tell(kind, **fields):
    with printing:
        print(json.dumps({"kind": kind, "atMs": int(time.monotonic() * 1000), **fields}), flush=True)


def tell_message(kind, partition, offset, value):
    tell(kind, partition=partition, offset=offset, number=int(value))
    if kind in numbers:
        numbers[kind].add(int(value))


class Worker:
    """A thread whose work is given the event that ends it."""

    def __init__(self, work):
        self.ends = threading.Event()
        self.thread = threading.Thread(target=work, args=[self.ends], daemon=True)
        self.thread.start()

    def stop(self):
        self.ends.set()
        self.thread.join()


def messages_until(ends):
    number = 0
    while not ends.wait(ROUND_MS / 1000):
        for partition in range(PARTITIONS):
            tell("sent", partition=partition, number=number)
            yield CODECS[partition % len(CODECS)], partition, str(number).ljust(VALUE_BYTES).encode()
            number += 1


def run(produce, consume, read_from, on_flowing=lambda: None):
    """read_from(offset) yields partition, offset and value of all that the partitions have from there on."""
    producer = Worker(produce)
    members = [Worker(consume), Worker(consume)]
    while len(numbers["acknowledged"]) < 2 * PARTITIONS:
        time.sleep(0.1)
    on_flowing()
    for line in sys.stdin:
        if line.strip() == "join":
            members.append(Worker(consume))
        else:
            members.pop(0).stop()
    producer.stop()
    while not numbers["acknowledged"] <= numbers["consumed"]:
        time.sleep(0.1)
    for member in members:
        member.ends.set()
    for kind, offset in [("stored", 0), ("sought", SEEK_OFFSET)]:
        for message in read_from(offset):
            tell_message(kind, *message)
    for member in members:
        member.stop()
    tell("done")
