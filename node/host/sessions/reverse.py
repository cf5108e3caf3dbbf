# Listens on a port in a task, and carries its connections to the user [PORT-4]. It is written for
# Python 3.6, which every RHEL 8 system has.
#
# Invariants: a connection is carried only by the session of the task that made it [PORT-5]. It is
# reset unless both directions have ended, even if the program is killed.
#
# Parameters: the frame kinds (START, OPEN and so on), CHANNELS_MAX, LISTENERS_MAX, DATA_BYTES,
# WINDOW_BYTES and REPLY_PREFIX.

import collections, hmac, itertools, os, re, select, struct, subprocess, sys
from contextlib import suppress
from socket import *
from time import monotonic

HERE, SOCKETS_COMMAND = ("127.0.0.1", int(sys.argv[1])), sys.argv[2:]
CLAIM_SECONDS, UNCLAIMED_MAX, FOLLOWERS_MAX, UNPROVEN_MAX = 30, 128, 512, 64

def write(data):
    while data:
        select.select([], [1], [])
        with suppress(BlockingIOError): data = data[os.write(1, data):]

def send(kind, channel=0, body=b""):
    write(struct.pack(">BII", kind, 4 + len(body), channel) + body)

def reset_on_close(sock, is_on):
    sock.setsockopt(SOL_SOCKET, SO_LINGER, struct.pack("ii", is_on, 0))

# The kernel's table is read in chunks, so `client_of` may miss a line at first. One scan of the
# task's processes serves all sockets that existed at its start. A pod needs none [PORT-2].
Row = collections.namedtuple("Row", "local remote is_listening uid inode")

def decode(text):
    words, port = text.split(":")
    raw = b"".join(struct.pack("=I", int(word, 16)) for word in re.findall(".{8}", words))
    is_ipv4 = len(raw) == 4 or not any(raw) or raw[:12] == bytes(10) + bytes([255, 255])
    return inet_ntoa(raw[-4:]) if is_ipv4 else None, int(port, 16)

def rows(containing):
    for path in "/proc/net/tcp", "/proc/net/tcp6":
        with suppress(FileNotFoundError), open(path) as table:
            for row in [line.split() for line in table if containing in line]:
                yield Row(decode(row[1]), decode(row[2]), row[3] == "0A", int(row[7]), int(row[9]))

def listeners():
    return [row for row in rows(" 0A ") if row.is_listening and row.local[0]]

def client_of(peer):
    for _ in range(3):
        for row in rows(":%04X " % peer[1]):
            if (row.local, row.remote) == (peer, HERE) and row.inode: return row

def has_account(row):
    return not SOCKETS_COMMAND or row.uid == os.geteuid()

own_inodes, scanned_at = set(), 0
def is_own(inode, seen_at):
    global own_inodes, scanned_at
    if not SOCKETS_COMMAND: return True
    if inode not in own_inodes and scanned_at <= seen_at:
        scanned_at = monotonic()
        scan = subprocess.run(SOCKETS_COMMAND, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        own_inodes = set(map(int, re.findall(rb"[0-9]+", scan.stdout)))
    return inode in own_inodes

first_seen = {}
def own_listeners():
    global first_seen
    found = [row for row in listeners() if row.local[1] in worker_ports and row.local != HERE]
    first_seen = {row.inode: first_seen.get(row.inode, monotonic()) for row in found}
    own, foreign = set(), set()
    for row in found:
        address = HERE[0] if row.local[0] == "0.0.0.0" else row.local[0]
        is_tasks = has_account(row) and is_own(row.inode, first_seen[row.inode])
        (own if is_tasks else foreign).add(("%s:%d" % (address, row.local[1])).encode())
    return sorted(own - foreign)[:LISTENERS_MAX]

channels, numbers = {}, itertools.count(1, 2)

class Channel:
    def __init__(self, number, sock):
        self.number, self.sock, self.input = number, sock, bytearray()
        self.unacknowledged = self.consumed = 0
        self.is_reading, self.is_writing, self.has_end = True, True, False
        sock.setblocking(False)
        sock.setsockopt(IPPROTO_TCP, TCP_NODELAY, 1)
        reset_on_close(sock, True)
        channels[number] = self

    def watch(self, readers, writers):
        if self.is_reading and self.unacknowledged < WINDOW_BYTES:
            readers[self.sock] = lambda _: self.attempt(self.read)
        if self.is_writing and (self.input or self.has_end):
            writers[self.sock] = lambda _: self.attempt(self.write)

    def attempt(self, operation):
        try:
            with suppress(BlockingIOError): operation()
        except OSError:
            send(RESET, self.number)
            return self.close()
        if not self.is_reading and not self.is_writing:
            reset_on_close(self.sock, False)
            self.close()

    def read(self):
        data = self.sock.recv(DATA_BYTES)
        self.unacknowledged += len(data)
        self.is_reading = bool(data)
        send(DATA if data else END, self.number, data)

    def write(self):
        if not self.input:
            self.is_writing = False
            return self.sock.shutdown(SHUT_WR)
        count = self.sock.send(self.input)
        del self.input[:count]
        self.consumed += count
        if self.consumed >= WINDOW_BYTES // 4:
            send(ACK, self.number, b"%d" % self.consumed)
            self.consumed = 0

    def close(self):
        del channels[self.number]
        self.sock.close()

def has_capacity():
    if len(channels) >= CHANNELS_MAX: send(FULL)
    return len(channels) < CHANNELS_MAX

def carry(sock):
    if has_capacity(): send(OPEN, Channel(next(numbers), sock).number)
    else: sock.close()

def connect(number, target):
    if has_capacity() and target in own_listeners():
        address, port = target.split(b":")
        with suppress(OSError):
            sock = create_connection((address, int(port)), 5)
            if target in own_listeners(): return Channel(number, sock)
            sock.close()
    send(RESET, number)

# [PORT-5] Only one program on a node can listen on the port. This leader passes the connections of
# other tasks to its followers, so that they outlast it. A worker may connect before its follower
# has started, so they are also offered to followers that join later. A proof is valid for one
# listener only, because any process can take the Unix address of a leader that has exited.
def keyed(purpose, inode):
    return hmac.new(secret, b"%s %d" % (purpose, inode), "sha256").hexdigest().encode()

def leader_address(inode):
    return bytes(1) + b"gridnode-" + keyed(b"address", inode)

def unix_socket():
    sock = socket(AF_UNIX, SOCK_SEQPACKET)
    sock.setblocking(False)
    return sock

class Leader:
    def __init__(self):
        self.tcp, self.unix = socket(), unix_socket()
        self.inode = os.fstat(self.tcp.fileno()).st_ino
        self.followers, self.unproven, self.unclaimed = [], [], collections.OrderedDict()
        self.tcp.setblocking(False)
        self.tcp.setsockopt(SOL_SOCKET, SO_REUSEADDR, 1)
        for sock, address in (self.unix, leader_address(self.inode)), (self.tcp, HERE):
            sock.bind(address)
            sock.listen(FOLLOWERS_MAX)

    def watch(self, readers):
        for inode, (_, seen_at) in list(self.unclaimed.items()):
            if len(self.unclaimed) > UNCLAIMED_MAX or monotonic() > seen_at + CLAIM_SECONDS:
                self.deny(self.unclaimed.pop(inode)[0])
        readers.update(dict.fromkeys(self.followers + self.unproven, self.receive))
        readers.update({self.tcp: self.accept, self.unix: self.admit})

    def deny(self, sock):
        sock.close()
        send(DENIED)

    def accept(self, listener):
        try: sock, peer = listener.accept()
        except (BlockingIOError, ConnectionError): return
        reset_on_close(sock, True)
        seen_at, client = monotonic(), client_of(peer)
        if not client or not has_account(client): return self.deny(sock)
        if is_own(client.inode, seen_at): return carry(sock)
        self.unclaimed[client.inode] = sock, seen_at
        for follower in self.followers: self.offer(follower, client.inode)

    def offer(self, follower, inode):
        sock, seen_at = self.unclaimed[inode]
        rights = SOL_SOCKET, SCM_RIGHTS, struct.pack("i", sock.fileno())
        with suppress(OSError): follower.sendmsg([b"%d %f" % (inode, seen_at)], [rights], MSG_DONTWAIT)

    def admit(self, listener):
        with suppress(OSError): self.unproven.append(listener.accept()[0])
        if len(self.unproven) > UNPROVEN_MAX: self.unproven.pop(0).close()

    def receive(self, sock):
        try: message = sock.recv(128, MSG_DONTWAIT)
        except OSError: message = b""
        if sock in self.unproven:
            self.unproven.remove(sock)
            is_proven = hmac.compare_digest(message, keyed(b"proof", self.inode))
            if not is_proven or len(self.followers) >= FOLLOWERS_MAX: return sock.close()
            self.followers.append(sock)
            for inode in self.unclaimed: self.offer(sock, inode)
        elif not message:
            self.followers.remove(sock)
            sock.close()
        elif int(message) in self.unclaimed:
            self.unclaimed.pop(int(message))[0].close()

class Follower:
    def __init__(self):
        inode = next((row.inode for row in listeners() if row.local == HERE), 0)
        self.unix = unix_socket()
        self.unix.connect(leader_address(inode))
        if all(row.inode != inode for row in listeners()): raise ConnectionError
        self.unix.send(keyed(b"proof", inode))

    def watch(self, readers):
        readers[self.unix] = self.receive

    def receive(self, leader):
        try: message, rights, _, _ = leader.recvmsg(128, CMSG_LEN(4))
        except OSError: rights = []
        if not rights: return take_role()
        sock = socket(fileno=struct.unpack("i", rights[0][2])[0])
        inode, seen_at = message.split()
        if not is_own(int(inode), float(seen_at)): return sock.close()
        with suppress(OSError): leader.send(inode)
        carry(sock)

role, failures = None, 0
def take_role():
    global role, failures
    for candidate in Leader, Follower:
        with suppress(OSError):
            role, failures = candidate(), 0
            return send(READY)
    role, failures = None, failures + 1
    if failures == 3: send(TAKEN)

received, secret, worker_ports = bytearray(), None, range(0)

def read_input(_):
    received.extend(os.read(0, DATA_BYTES) or sys.exit())
    while len(received) >= 9:
        kind, length, number = struct.unpack_from(">BII", received)
        if len(received) < 5 + length: return
        handle(kind, number, bytes(received[9:5 + length]))
        del received[:5 + length]

def handle(kind, number, body):
    global secret, worker_ports
    channel = channels.get(number)
    if kind == START:
        secret, first, last = body.split()
        worker_ports = range(int(first), int(last) + 1)
    elif kind == OPEN: connect(number, body)
    elif not channel: return
    elif kind == DATA: channel.input += body
    elif kind == ACK: channel.unacknowledged -= int(body)
    elif kind == END: channel.has_end = True
    elif kind == RESET: channel.close()

while (os.read(0, 1) or sys.exit()) != b"\n": pass
write(b"\n%sok\n" % REPLY_PREFIX)
while not secret: read_input(0)
reported, due_at = [], 0
while True:
    if monotonic() >= due_at:
        if not role: take_role()
        current = own_listeners() if worker_ports else []
        if current != reported: send(LISTENERS, 0, b" ".join(current))
        reported, due_at = current, monotonic() + 1
    readers, writers = {sys.stdin: read_input}, {}
    if role: role.watch(readers)
    for channel in channels.values(): channel.watch(readers, writers)
    events = select.select(readers, writers, [], max(0, due_at - monotonic()))
    for handlers, ready in zip((readers, writers), events):
        for sock in ready:
            if sock.fileno() >= 0: handlers[sock](sock)
