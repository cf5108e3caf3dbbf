"""Determines up to when the exports are complete (AUDIT-4), and what a period lacks (AUDIT-8)."""
import math
from itertools import combinations


def lacks_pruned(log, other, author, to):
    return other.book.pruned.get((author, to), (0, 0)) > log.book.position(author, to)[:2]


def common_point(one, other, author, to):
    """Applies AUDIT-1. A log does not know the length of an epoch before that of its snapshot."""
    books = (one.book, other.book)
    point = min(book.position(author, to)[:2] for book in books)
    known = max(book.pruned.get((author, to), (1, 0))[0] for book in books)
    for run in one.book.copies.keys() | other.book.copies.keys():
        if run[:2] == (author, to) and run[2] >= known:
            lengths = {max(book.copies.get(run, [0])) for book in books}
            if len(lengths) > 1:
                point = min(point, (run[2], min(lengths)))
    return point


def lacks_since(audit, log, other, author, to):
    """The date of the first statement of a sequence that `other` has after the common point."""
    if lacks_pruned(log, other, author, to):
        since = min((lacks_since(audit, log, earlier, author, to) for earlier in audit.logs
                     if earlier.site == other.site and not lacks_pruned(log, earlier, author, to)), default=math.inf)
        return log.book.position(author, to)[3] if since == math.inf else since
    point = common_point(log, other, author, to)
    return min((copy.at for run, copies in other.book.copies.items() if run[:2] == (author, to)
                for n, copy in copies.items() if (run[2], n) > point), default=math.inf)


def are_partners(one, other):
    return any(sequence in log.book.sequences for log in (one, other)
               for sequence in ((one.site, other.site), (other.site, one.site)))


def recovering_since(log, other):
    """Until the partner's close, a restored site may get back statements after this date."""
    epoch, _, _, at = log.book.position(log.site, other.site)
    sequence = (log.site, other.site)
    closed = other.book.position(*sequence)[0] >= log.epoch and other.book.pruned.get(sequence, (1, 0))[0] <= epoch
    return at if epoch < log.epoch and not closed and are_partners(log, other) else math.inf


def lacks_public_since(log, other):
    reached = log.book.position(log.site, '*')[:2]
    return min((copy.at for run, copies in other.book.copies.items() if run[:2] == (log.site, '*')
                for n, copy in copies.items() if (run[2], n) > reached and copy.at is not None), default=math.inf)


def must_keep(audit, earlier, author, to):
    """Whether a site must still have a sequence of its earlier export. A peer's close settles what was lost."""
    peer = audit.newest.get(to)
    closed = peer and peer.book.position(author, to)[0] > earlier.book.position(author, to)[0]
    return author != earlier.site or to not in ('*', author) and not closed


def complete_pairs(audit):
    """Yields each two sites that have exchanged statements, and the time up to which they agree."""
    for one, other in combinations(audit.newest.values(), 2):
        both = [(one.site, other.site), (other.site, one.site)]
        if are_partners(one, other):
            first = min(0 if lacks_pruned(log, ahead, *sequence) and not ahead.proven
                        else lacks_since(audit, log, ahead, *sequence)
                        for sequence in both for log, ahead in ((one, other), (other, one)))
            until = min(one.end, other.end, first - 1, recovering_since(one, other), recovering_since(other, one))
            if until > 0:
                yield one.site, other.site, until


def missing_evidence(audit, until, departed):
    if audit.newest.keys() <= departed:
        departed = set()
    for site, log in audit.newest.items():
        for member in log.book.roots.keys() - audit.newest.keys() - departed:
            yield f'there is no export of {member}'
        if site in departed:
            continue
        if not log.proven:
            yield f'the snapshot of {site} is not proven'
        if log.end < until:
            yield f'the export of {site} ends within the period'
        for other in audit.logs:
            dates = [lacks_public_since(log, other)]
            if other.site == site:
                dates = [lacks_since(audit, log, other, *sequence) for sequence in other.book.sequences
                         if must_keep(audit, other, *sequence)]
            elif other is audit.newest[other.site]:
                dates.append(lacks_since(audit, log, other, site, other.site))
                if other.site not in departed:
                    dates.append(lacks_since(audit, log, other, other.site, site))
                    if recovering_since(log, other) < until:
                        yield f'{site} has not recovered its statements from {other.site}'
            if any(at < until for at in dates):
                yield f'the export of {site} lacks statements of {other.directory}'
    if not any(log.lists_all_decisions for site, log in audit.newest.items() if site not in departed):
        yield 'no export proves that it lists all decisions'
