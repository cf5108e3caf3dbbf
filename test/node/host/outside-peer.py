"""Usage: COMMAND... Runs the command in a new network, whose only route leads to a second one.

There, 10.9.0.2 appends to `../received` what arrives on the TCP port 80 and the UDP ports 53 and 80.
The command's own network has the address 10.9.0.1, where a service of the host listens on the TCP port
8170 and on the abstract socket `service`. The caller has created the first network and may administer it.
"""

import ctypes
import os
import socket
import subprocess
import sys
import threading

CLONE_NEWNET = 0x40000000


def shell(commands):
    subprocess.run(["sh", "-ec", commands], check=True, env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"})


def log(data):
    with open("../received", "ab") as file:
        file.write(data + b"\n")


def serve(server):
    while server.type == socket.SOCK_STREAM:
        with server.accept()[0] as client:
            log(client.recv(4096))
    while True:
        data, sender = server.recvfrom(4096)
        is_query = server.getsockname()[1] == 53
        log(b"query" if is_query else data)
        # The response to a query is that the name does not exist.
        server.sendto(data[:2] + b"\x81\x83" + data[4:] if is_query else b"", sender)


def listen(address, kind=socket.SOCK_STREAM, family=socket.AF_INET):
    server = socket.socket(family, kind)
    server.bind(address)
    if kind == socket.SOCK_STREAM:
        server.listen()
    threading.Thread(target=serve, args=[server], daemon=True).start()


def start_outside():
    assert ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0
    shell(f"ip link add far type veth peer name near netns {os.getpid()}")
    shell("ip address add 10.9.0.2/24 dev far; ip link set far up")
    listen(("", 80))
    for port in (53, 80):
        listen(("", port), socket.SOCK_DGRAM)


outside = threading.Thread(target=start_outside)
outside.start()
outside.join()
shell("ip link set lo up; ip address add 10.9.0.1/24 dev near; ip link set near up")
listen(("", 8170))
listen("\0service", family=socket.AF_UNIX)
sys.exit(subprocess.run(sys.argv[1:], check=False).returncode)
