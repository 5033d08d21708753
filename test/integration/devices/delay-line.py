"""Joins TUN interfaces t1, t2, ... and shapes their IPv4 packets. Arguments: COUNT DELAY_MS MBIT LOSS.

The last byte of a packet's destination names the interface by which it leaves. Each interface has an
uplink of MBIT Mbit/s that queues 100 ms and drops the rest, and loses the share LOSS of its packets.
This replaces netem, which many kernels of virtual machines lack. The program ends when its standard
input does.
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
bytes_per_second, loss = float(sys.argv[3]) * 125_000, float(sys.argv[4])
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

in_transit = []
free_at = dict.fromkeys(interfaces.values(), 0.0)


def take(source):
    while True:
        packet = os.read(source, 65536)
        now = time.monotonic()
        if packet[0] >> 4 != 4 or packet[19] not in interfaces or free_at[source] - now > QUEUE_SECONDS:
            continue
        free_at[source] = max(free_at[source], now) + len(packet) / bytes_per_second
        if random.random() >= loss:
            heapq.heappush(in_transit, (free_at[source] + delay, packet))


while True:
    timeout = max(0, in_transit[0][0] - time.monotonic()) if in_transit else None
    readable, _, _ = select.select([0, *interfaces.values()], [], [], timeout)
    if 0 in readable:
        break
    for source in readable:
        try:
            take(source)
        except OSError:
            # No packet is left, or the interface is down.
            pass
    while in_transit and in_transit[0][0] <= time.monotonic():
        _, packet = heapq.heappop(in_transit)
        try:
            os.write(interfaces[packet[19]], packet)
        except OSError:
            # The interface is down or was removed, so the packet is lost.
            pass
