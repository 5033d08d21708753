"""Joins TUN interfaces t1, t2, ... and shapes their IPv4 packets. Arguments: COUNT DELAY_MS MBIT LOSS.

The last byte of a packet's destination names the interface by which it leaves. Each interface has an
uplink of MBIT Mbit/s that queues 100 ms and drops the rest, and loses the share LOSS of its packets.
This replaces netem, which many kernels of virtual machines lack. A line "NUMBER MBIT" on standard
input gives that interface an uplink and a downlink of this rate. The program ends with its input.
"""

import fcntl
import heapq
import os
import random
import select
import struct
import sys
import time

TUNSETIFF = 0x400454CA
TUN_WITHOUT_HEADER = 0x1001
QUEUE_SECONDS = 0.1

count, delay = int(sys.argv[1]), float(sys.argv[2]) / 1000
mbit, loss = float(sys.argv[3]), float(sys.argv[4])
interfaces = {}
for number in range(1, count + 1):
    interfaces[number] = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(interfaces[number], TUNSETIFF, struct.pack("16sH", b"t%d" % number, TUN_WITHOUT_HEADER))
try:
    # A real line does not wait for a core while the devices are busy.
    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
except OSError:
    pass
print("ready", flush=True)


class Link:
    """One direction of an interface."""

    def __init__(self, mbit):
        self.bytes_per_second = mbit * 125_000
        self.free_at = 0.0

    def send(self, packet, now):
        """Returns the time at which the packet has passed, or None if the queue is full."""
        if self.free_at - now > QUEUE_SECONDS:
            return None
        self.free_at = max(self.free_at, now) + len(packet) / self.bytes_per_second
        return self.free_at


# Each entry has the time of arrival, the packet, and whether it has passed its downlink.
in_transit = []
uplinks = {interface: Link(mbit) for interface in interfaces.values()}
downlinks = {}


def take(source):
    while True:
        packet = os.read(source, 65536)
        if packet[0] >> 4 != 4 or packet[19] not in interfaces:
            continue
        left_at = uplinks[source].send(packet, time.monotonic())
        if left_at is not None and random.random() >= loss:
            heapq.heappush(in_transit, (left_at + delay, packet, False))


def limit(number, rate):
    interface = interfaces[int(number)]
    uplinks[interface] = Link(float(rate))
    downlinks[interface] = Link(float(rate))


while True:
    timeout = max(0, in_transit[0][0] - time.monotonic()) if in_transit else None
    readable, _, _ = select.select([0, *interfaces.values()], [], [], timeout)
    if 0 in readable:
        commands = os.read(0, 65536)
        if not commands:
            break
        for command in commands.splitlines():
            limit(*command.split())
        continue
    for source in readable:
        try:
            take(source)
        except OSError:
            # No packet is left, or the interface is down.
            pass
    while in_transit and in_transit[0][0] <= time.monotonic():
        arrived_at, packet, has_passed = heapq.heappop(in_transit)
        target = interfaces[packet[19]]
        if target in downlinks and not has_passed:
            passed_at = downlinks[target].send(packet, arrived_at)
            if passed_at is not None:
                heapq.heappush(in_transit, (passed_at, packet, True))
            continue
        try:
            os.write(target, packet)
        except OSError:
            # The interface is down or was removed, so the packet is lost.
            pass
