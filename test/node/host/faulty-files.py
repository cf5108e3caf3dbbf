"""Usage: DIRECTORY COMMAND... Runs the command while the directory is a file system with faults.

Looking up `broken` fails with EIO, creating a directory with ESTALE, and locking `file` with ENOLCK.
"""

import ctypes
import errno
import os
import stat
import struct
import subprocess
import sys
import threading

LOOKUP, FORGET, GETATTR, MKDIR, OPEN, INIT, SETLK, SETLKW, BATCH_FORGET = 1, 2, 3, 9, 14, 26, 32, 33, 42
POSIX_LOCKS, FLOCK_LOCKS = 1 << 1, 1 << 10


def attributes(node):
    mode = stat.S_IFDIR | 0o755 if node == 1 else stat.S_IFREG | 0o644
    return struct.pack("6Q10I", node, *[0] * 8, mode, 1, *[0] * 5)


def respond(operation, node, body):
    if operation == INIT:
        return struct.pack("4I2HI40x", 7, 26, 0, POSIX_LOCKS | FLOCK_LOCKS, 0, 0, 4096)
    if operation == LOOKUP and body == b"file\0":
        return struct.pack("4Q2I", 2, *[0] * 5) + attributes(2)
    if operation == LOOKUP:
        return errno.EIO if body == b"broken\0" else errno.ENOENT
    if operation == GETATTR:
        return bytes(16) + attributes(node)
    responses = {OPEN: bytes(16), MKDIR: errno.ESTALE, SETLK: errno.ENOLCK, SETLKW: errno.ENOLCK}
    return responses.get(operation, errno.ENOSYS)


def serve():
    while True:
        request = os.read(device, 1 << 17)
        _, operation, unique, node = struct.unpack_from("2I2Q", request)
        if operation in (FORGET, BATCH_FORGET):
            continue
        response = respond(operation, node, request[40:])
        error, body = (-response, b"") if isinstance(response, int) else (0, response)
        os.write(device, struct.pack("IiQ", 16 + len(body), error, unique) + body)


device = os.open("/dev/fuse", os.O_RDWR)
options = f"fd={device},rootmode=40000,user_id=0,group_id=0".encode()
assert ctypes.CDLL(None).mount(b"faulty", sys.argv[1].encode(), b"fuse", 0, options) == 0
threading.Thread(target=serve, daemon=True).start()
sys.exit(subprocess.run(sys.argv[2:], check=False).returncode)
