"""Joins TUN interfaces t1, t2, ... and delays every IPv4 packet. Arguments: COUNT DELAY_MS.

The last byte of a packet's destination names the interface by which it leaves. This replaces netem,
which many kernels of virtual machines lack. The program ends when its standard input does.
"""

import collections
import fcntl
import os
import select
import struct
import sys
import time

TUNSETIFF = 0x400454CA
TUN_WITHOUT_HEADER = 0x1001

count, delay = int(sys.argv[1]), float(sys.argv[2]) / 1000
interfaces = {}
for number in range(1, count + 1):
    interfaces[number] = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(interfaces[number], TUNSETIFF, struct.pack("16sH", b"t%d" % number, TUN_WITHOUT_HEADER))
print("ready", flush=True)

in_transit = collections.deque()
while True:
    timeout = max(0, in_transit[0][0] - time.monotonic()) if in_transit else None
    readable, _, _ = select.select([0, *interfaces.values()], [], [], timeout)
    if 0 in readable:
        break
    try:
        for source in readable:
            packet = os.read(source, 65536)
            if packet[0] >> 4 == 4 and packet[19] in interfaces:
                in_transit.append((time.monotonic() + delay, packet))
        while in_transit and in_transit[0][0] <= time.monotonic():
            _, packet = in_transit.popleft()
            os.write(interfaces[packet[19]], packet)
    except OSError:
        # The interface is down or was removed, so the packet is lost.
        pass
