"""Determines up to when the exports are complete (AUDIT-4), and what a period lacks (AUDIT-8)."""
import math
from itertools import combinations


def lacks_pruned(log, other, author, to):
    return other.book.pruned.get((author, to), (0, 0)) > log.book.position(author, to)[:2]


def lacks_since(log, other, author, to):
    """The date of the first statement of a sequence that `other` has beyond `log`, or infinity."""
    epoch, number, _, at = log.book.position(author, to)
    if lacks_pruned(log, other, author, to):
        return at
    other_epoch = other.book.position(author, to)[0]
    if other_epoch < epoch:
        # The log has closed that epoch, and has its final position unless it is pruned.
        epoch = other_epoch
        closed = log.book.pruned.get((author, to), (0, 0))[0] > epoch
        number = math.inf if closed else max(log.book.copies.get((author, to, epoch), [0]))
    return min((copy.at for sequence, copies in other.book.copies.items() if sequence[:2] == (author, to)
                for n, copy in copies.items() if (sequence[2], n) > (epoch, number)), default=math.inf)


def lacks_public_since(log, other):
    number = log.book.position(log.site, '*')[1]
    copies = other.book.copies.get((log.site, '*', log.epoch), {})
    return min((copy.at for n, copy in copies.items() if n > number and copy.key), default=math.inf)


def complete_pairs(audit):
    """Yields each two sites that have exchanged statements, and the time up to which they agree."""
    for one, other in combinations(audit.newest.values(), 2):
        both = [(one.site, other.site), (other.site, one.site)]
        if any(sequence in log.book.sequences for sequence in both for log in (one, other)):
            first = min(0 if lacks_pruned(log, ahead, *sequence) and not ahead.proven
                        else lacks_since(log, ahead, *sequence)
                        for sequence in both for log, ahead in ((one, other), (other, one)))
            until = min(one.end, other.end, first - 1)
            if until > 0:
                yield one.site, other.site, until


def missing_evidence(audit, until, departed):
    for site, log in audit.newest.items():
        for member in log.book.roots.keys() - audit.newest.keys() - departed:
            yield f'there is no export of {member}'
        if not log.proven:
            yield f'the snapshot of {site} is not proven'
        if site in departed:
            continue
        if log.end < until:
            yield f'the export of {site} ends within the period'
        for other in audit.logs:
            dates = []
            if other.site == site:
                dates = [lacks_since(log, other, author, to) for author, to in other.book.sequences if author != site]
            elif other is audit.newest[other.site]:
                dates = [lacks_since(log, other, site, other.site), lacks_public_since(log, other)]
                if other.site not in departed:
                    dates.append(lacks_since(log, other, other.site, site))
            if any(at < until for at in dates):
                yield f'the export of {site} lacks statements of {other.directory}'
    if not any(log.lists_all_decisions for site, log in audit.newest.items() if site not in departed):
        yield 'no export proves that it lists all decisions'
