"""The Merkle tree of RFC 6962; proofs as in RFC 9162, sections 2.1.3.2 and 2.1.4.2."""
from notes import sha


def leaf_hash(leaf):
    return sha(b'\0', leaf)


def node_hash(left, right):
    return sha(b'\1', left, right)


def inclusion_holds(leaf, index, size, root, proof):
    if not 0 <= index < size:
        return False
    node, last, found = index, size - 1, leaf
    for sibling in proof:
        if last == 0:
            return False
        if node & 1 or node == last:
            found = node_hash(sibling, found)
            while not node & 1 and node:
                node, last = node >> 1, last >> 1
        else:
            found = node_hash(found, sibling)
        node, last = node >> 1, last >> 1
    return last == 0 and found == root


def consistency_holds(old, new, old_root, new_root, proof):
    if not 0 <= old <= new:
        return False
    if old == new:
        return not proof and old_root == new_root
    if old == 0:
        return not proof and old_root == sha()
    path = ([old_root] if old & (old - 1) == 0 else []) + proof
    node, last = old - 1, new - 1
    while node & 1:
        node, last = node >> 1, last >> 1
    if not path:
        return False
    older = newer = path[0]
    for sibling in path[1:]:
        if last == 0:
            return False
        if node & 1 or node == last:
            older, newer = node_hash(sibling, older), node_hash(sibling, newer)
            while not node & 1 and node:
                node, last = node >> 1, last >> 1
        else:
            newer = node_hash(newer, sibling)
        node, last = node >> 1, last >> 1
    return last == 0 and older == old_root and newer == new_root


class Tree:
    """The tiles of a growing log: at most one unfinished tile of each level."""

    def __init__(self, full_tile=lambda *_: None):
        self.levels, self.full_tile = [], full_tile

    def add(self, found, level=0):
        if level == len(self.levels):
            self.levels.append([0, []])
        tile = self.levels[level]
        tile[1].append(found)
        if len(tile[1]) == 256:
            self.full_tile(level, tile[0], tile[1])
            row = tile[1]
            while len(row) > 1:
                row = [node_hash(row[at], row[at + 1]) for at in range(0, len(row), 2)]
            self.levels[level] = [tile[0] + 1, []]
            self.add(row[0], level + 1)

    def peaks(self):
        """The roots of the complete subtrees, smallest first."""
        peaks = []
        for _, row in self.levels:
            found = []
            while row:
                if len(row) & 1:
                    found.append(row[-1])
                row = [node_hash(row[at], row[at + 1]) for at in range(0, len(row) - 1, 2)]
            peaks += found
        return peaks

    def root(self):
        peaks = self.peaks()
        if not peaks:
            return sha()
        root = peaks[0]
        for peak in peaks[1:]:
            root = node_hash(peak, root)
        return root


def tile_path(level, index, width):
    digits = f'{index % 1000:03}'
    while index >= 1000:
        index //= 1000
        digits = f'x{index % 1000:03}/{digits}'
    return f'tile/{level}/{digits}' + ('' if width == 256 else f'.p/{width}')
