"""Compares exports from different times (AUDIT-1 to 6, GOVERN-12, I9)."""
from itertools import combinations

CLOCK_STEP_MS = 15 * 60_000


def rank(log):
    return log.epoch, log.size, len(log.decisions), -1 if log.confirmed is None else log.end, -log.start


class Audit:
    def __init__(self, logs):
        self.named = {log.site for log in logs if log.faults}
        self.violations, self.conflicts = set(), set()
        self.logs = [log for log in logs if log.replayed]
        if len({log.book.federation for log in self.logs}) > 1:
            self.conflict([log.site for log in self.logs], 'I9', 'the logs belong to different federations')
            self.logs = []
        self.newest = {site: max((log for log in self.logs if log.site == site), key=rank)
                       for site in sorted({log.site for log in self.logs})}
        self.prove()
        for one, other in combinations(self.logs, 2):
            if one.site == other.site and one.book.roots[one.site] != other.book.roots[one.site]:
                self.conflict([one.site], 'I9', f'{one.directory} and {other.directory} have different root keys')
                continue
            with_newest = one is self.newest[one.site] or other is self.newest[other.site]
            self.compare_copies(one, other, with_newest)
            if with_newest:
                self.find_hidden(one, other)
                self.find_hidden(other, one)
        for log in self.logs:
            if log is self.newest[log.site]:
                self.check_listed_heads(log)
            else:
                self.check_history(log, self.newest[log.site])

    def violation(self, site, rule, detail):
        self.named.add(site)
        self.violations.add(f'{site} log [{rule}] {detail}')

    def conflict(self, sites, rule, detail):
        self.conflicts.add((frozenset(sites), rule, detail))

    def findings(self):
        return sorted(self.violations) + sorted(
            f'{",".join(sorted(sites))} conflict [{rule}] {detail}'
            for sites, rule, detail in self.conflicts if not sites & self.named)

    def prove(self):
        """Applies AUDIT-6. A proof starts before the log that it proves, so one pass suffices."""
        for log in sorted(self.logs, key=lambda each: each.start):
            start = log.start
            log.proven = start == 0
            for proof in self.logs:
                if proof.site == log.site and proof.proven and not proof.faults \
                        and proof.start < start < proof.size and proof.root_at(start + 1) == log.root_at(start + 1):
                    log.proven = proof.book.snapshots.get(start) == log.book.snapshots[start]
                    if not log.proven:
                        self.violation(log.site, 'I10', f'the snapshot at entry {start} is false')

    def counts(self, log, sequence, number):
        """Whether the log's copy of a statement counts against its author [AUDIT-5]."""
        author, key = sequence[0], log.book.copies[sequence][number].key
        if log.site == author or key is None:
            return log.site == author
        if key == log.book.roots[author]:
            return True
        own = self.newest.get(author)
        if own and key in own.book.used[author]:
            return key == own.book.statement_key(*sequence, number)
        return log.proven

    def same_root(self, site, *logs):
        return len({log.book.roots.get(site) for log in (*logs, self.newest.get(site)) if log}) == 1

    def blame(self, author, one, other, counts, rule, detail):
        if counts and self.same_root(author, one, other):
            self.violation(author, rule, detail)
        else:
            self.conflict([author, one.site, other.site], rule, detail)

    def compare_copies(self, one, other, with_newest):
        """Applies AUDIT-1."""
        for sequence in one.book.copies.keys() & other.book.copies.keys():
            author, to, epoch = sequence
            ours, theirs = one.book.copies[sequence], other.book.copies[sequence]
            numbers = ours if to == '*' else [min(max(ours), max(theirs))] if with_newest else []
            for number in numbers:
                if number in ours and number in theirs and ours[number].sid != theirs[number].sid:
                    counts = self.counts(one, sequence, number) and self.counts(other, sequence, number)
                    self.blame(author, one, other, counts, 'I2',
                               f'statement {epoch}/{number} from {author} to {to} has two versions')

    def find_hidden(self, own, other):
        """Applies AUDIT-3."""
        witness = '*' if other.site == own.site else other.site
        for sequence, copies in other.book.copies.items():
            author, to, epoch = sequence
            if (author, epoch) != (own.site, own.epoch) \
                    or own.confirmed is not None and not {to, witness} <= own.confirmed:
                continue
            reached = own.book.position(author, to)[:2]
            number = min((number for number, copy in copies.items()
                          if (epoch, number) > reached and copy.at is not None), default=0)
            if number and copies[number].at < own.end - (CLOCK_STEP_MS if own.confirmed is None else 0):
                self.blame(author, own, other, self.counts(other, sequence, number), 'I3',
                           f'{own.directory} lacks statement {epoch}/{number} from {author} to {to}')

    def check_history(self, log, newest):
        longest = max((each for each in self.logs if each.origin == log.origin), key=rank)
        if longest.root_at(log.size) != log.root:
            self.blame(log.site, log, longest, True, 'I9', f'{longest.directory} does not continue {log.directory}')
        if log.epoch != newest.epoch:
            return
        if log.size < newest.size and newest.decision_ids()[:len(log.decisions)] != log.decision_ids():
            self.blame(log.site, log, newest, True, 'I14', f'{newest.directory} lacks decisions of {log.directory}')

    def check_listed_heads(self, log):
        for _, origin, size, root in log.book.heads:
            listed = self.newest.get(origin.partition('/')[0])
            if listed and listed.origin == origin and size <= listed.size and listed.root_at(size).hex() != root:
                self.conflict([log.site, listed.site], 'I9',
                              f'{log.site} lists another head of {listed.site} at size {size}')
