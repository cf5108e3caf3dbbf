"""Verifies one export: its signed head, tiles, entries, time and decisions."""
import os, re
from book import Book
from decisions import check_decisions
from merkle import Tree, leaf_hash, tile_path
from notes import Fault, need, parse_checkpoint, parse_note, signed_by
from snapshot import load_snapshot
from statement import SITE, Statement, open_record


class Log:
    def __init__(self, directory, keeps_copies=False):
        self.directory, self.keeps_copies, self.faults = directory, keeps_copies, []
        self.site, self.origin, self.epoch, self.size, self.root = directory, '', 0, 0, b''
        self.book, self.start = None, 0  # the replay starts at this entry
        self.replayed = self.proven = self.lists_all_decisions = False
        self.end, self.confirmed, self.decisions = 0, None, []

    def fault(self, fault, index=-1):
        """Keeps a fault of an entry, or of the log as a whole."""
        self.faults.append((index, fault))

    def lines(self):
        for index, fault in self.faults:
            yield f'{self.site} {"log" if index < 0 else f"entry {index}"} {fault}'

    def read(self, path):
        try:
            with open(os.path.join(self.directory, path), 'rb') as file:
                return file.read()
        except OSError:
            raise Fault('I1', f'the file {path} is missing')

    def has(self, path):
        return os.path.exists(os.path.join(self.directory, path))

    def decision_ids(self):
        return [each['id'] for each in self.decisions]

    def verify(self):
        for check in (Log.replay, Log.check_time, check_decisions):
            try:
                check(self)
            except Fault as fault:
                self.fault(fault)
            if not self.replayed:
                return

    def replay(self):
        try:
            text, signatures = parse_note(self.read('checkpoint'))
        except Fault as fault:
            raise Fault('I1', f'no head: {fault}')
        origin, size, root = parse_checkpoint(text)
        match = re.fullmatch(r'([^/]+)/gridnode/[0-9a-f]{16}/e([1-9][0-9]*)', origin)
        need(match and re.fullmatch(SITE, match[1]) and size > 0, 'I1',
             f'{origin!r} with {size} entries is no ledger')
        self.site, self.epoch = match[1], int(match[2])
        self.origin, self.size, self.root = origin, size, root
        self.book = book = Book(self.site, self.keeps_copies)
        tree = Tree(self.compare)
        kept, self.start = self.find_start()
        for index in range(kept // 256):
            for leaf in self.tile(0, index):
                tree.add(leaf)
        for first in range(kept, size, 256):
            try:
                entries = self.bundle(first, min(256, size - first))
            except Fault as fault:
                return self.fault(fault, first)
            for index, entry in enumerate(entries, first):
                if index and index == self.start:
                    try:
                        data = self.read(f'snapshot/{index}')
                        load_snapshot(book, data, Statement(entry), index, tree.peaks())
                    except Fault as fault:
                        return self.fault(fault, index)
                tree.add(leaf_hash(entry))
                try:
                    if index >= self.start:
                        book.check(index, Statement(entry))
                except Fault as fault:
                    self.fault(fault, index)
        for level, (index, row) in enumerate(tree.levels):
            if row:
                self.compare(level, index, row)
        if tree.root() != root:
            self.fault(Fault('I1', 'the root of the entries is not that of the checkpoint'))
        name = f'{self.site}/gridnode/{book.federation[:16]}/e{max(book.log_keys, default=0)}'
        key = bytes.fromhex(book.log_keys.get(self.epoch, ''))
        if name != origin or not signed_by(text, signatures, origin, key):
            self.fault(Fault('I1', 'the checkpoint is not signed by the log key of the genesis'))
        if self.start and not self.faults:
            need(book.has_own_publics(), 'I10', 'the book lacks public statements of its site')
        self.replayed = not self.faults

    def find_start(self):
        """The first remaining entry and the snapshot of a pruned log, or (0, 0)."""
        folder = os.path.join(self.directory, 'snapshot')
        names = os.listdir(folder) if os.path.isdir(folder) else []
        kept = 0
        while self.has(tile_path(0, kept // 256, 256)) and not self.has(tile_path('entries', kept // 256, 256)):
            kept += 256
        sizes = [int(name) for name in names
                 if re.fullmatch(r'[1-9][0-9]*', name) and 0 < kept <= int(name) < self.size]
        return (kept, min(sizes)) if sizes else (0, 0)

    def signed_file(self, kind, rule):
        body = open_record(self.read(kind), kind, lambda _: [(self.origin, self.book.log_keys[self.epoch])])
        need(body, rule, f'the file {kind} is malformed or not signed by the log key')
        return body

    def check_time(self):
        """Applies AUDIT-2."""
        self.end = self.book.reading
        if not self.has('exported'):
            return
        time = self.signed_file('exported', 'I1')
        need(time['entries'] > 0, 'I1', 'the file exported names an empty log')
        need(time['entries'] <= self.size, 'I1', f'the site exported {time["entries"]} entries')
        if time['entries'] == self.size:
            need(time['root'] == self.root.hex(), 'I9', 'the site exported another tree of this size')
            self.end, self.confirmed = time['at'], set(time['confirmed'])

    def tile(self, level, index):
        width = min(256, (self.size >> 8 * level) - 256 * index)
        data = self.read(tile_path(level, index, width))
        return [data[32 * at:32 * at + 32] for at in range(width)]

    def root_at(self, size):
        """The root of the first `size` entries, from tiles that the replay has verified."""
        tree = Tree()
        while size:
            size, width = divmod(size, 256)
            tree.levels.append([size, self.tile(len(tree.levels), size)[:width] if width else []])
        return tree.root()

    def bundle(self, first, width):
        data, entries, at = self.read(tile_path('entries', first // 256, width)), [], 0
        while at < len(data):
            end = at + 2 + int.from_bytes(data[at:at + 2], 'big')
            need(len(data) >= max(end, at + 2), 'I1', f'the bundle of entry {first} is cut short')
            entries.append(data[at + 2:end])
            at = end
        need(len(entries) == width, 'I1', f'{len(entries)} entries in the bundle of entry {first}')
        return entries

    def compare(self, level, index, row):
        path = tile_path(level, index, len(row))
        try:
            data = self.read(path)
            need(len(data) == 32 * len(row), 'I1', f'{path} has {len(data)} bytes')
        except Fault as fault:
            return self.fault(fault)
        for at, found in enumerate(row):
            if data[32 * at:32 * at + 32] != found:
                where = 256 * index + at if level == 0 else -1
                return self.fault(Fault('I1', f'{path} is not that of the entries'), where)
