"""Loads the snapshot from which a pruned log is verified (I10)."""
import math, re
from book import Copy, used_by
from merkle import Tree, leaf_hash
from notes import Fault, need
from statement import canonical_json, has_type

TABLES = {'head': '@bookhead', 'members': '@members', 'admissions': '@admissions',
          'directions': '@directions', 'publics': '@publics'}


def load_snapshot(book, data, statement, size, peaks):
    """`statement` is entry number `size`, and `peaks` are those of the tree before it."""
    *lines, rest = data.split(b'\n')
    tree, body = Tree(), statement.body
    for line in lines:
        tree.add(leaf_hash(line))
    need(statement.kind == 'snapshot' and not rest and lines[:1] == [b'gridnode/v1/book']
         and (body['from'], body['size'], body['state']) == (book.site, size, tree.root().hex()),
         'I1', 'the snapshot file is not the book that this entry commits to')
    frontier = {'size': size, 'peaks': [peak.hex() for peak in reversed(peaks)]}
    for table, key, record in records(lines[1:]):
        if table == 'head':
            need((record['site'], record['frontier']) == (book.site, frontier), 'I10',
                 'the book belongs to another log')
            book.federation, book.founder = record['federation'], record['founder']
        elif table == 'admissions':
            book.admitted[key] = (record['root'], record['genesis'])
        elif table == 'members':
            load_member(book, key, record)
        elif table == 'directions':
            author, _, to = key.partition('>')
            epoch, number, sid, at = (record[name] for name in ('e', 'n', 'sid', 'at'))
            book.sequences[author, to], book.pruned[author, to] = (epoch, number, sid, at), (epoch, number)
            if number:
                book.copies[author, to, epoch] = {number: Copy(sid, at, None)}
        elif table == 'publics':
            match = re.fullmatch(r'([^>]+)>\*#([0-9]{1,12})/([0-9]{12})', key)
            need(match, 'I1', 'the book is malformed')
            author, epoch, number = match[1], int(match[2]), int(match[3])
            book.publics.setdefault((author, epoch), {})[number] = (record['sid'], record['prev'])
            book.copies.setdefault((author, '*', epoch), {})[number] = Copy(record['sid'], None, None)
    need(book.federation and book.log_keys, 'I1', 'the book lacks its head or its site')


def records(lines):
    last = ('', '')
    for line in lines:
        try:
            table, key, record = canonical_json(line.decode())
        except (Fault, TypeError, ValueError):
            raise Fault('I1', 'the book is malformed')
        need(isinstance(table, str) and isinstance(key, str) and (table, key) > last
             and (table not in TABLES or has_type(record, TABLES[table])), 'I1', 'the book is malformed')
        last = (table, key)
        yield table, key, record


def load_member(book, site, record):
    book.genesis[site], book.roots[site] = (record['epoch'], record['genesis']), record['root']
    book.current[site] = record['keys'] | {'root': record['root']}
    retired = sorted(record['retired'], key=lambda each: (each['epoch'], each['ended_by'] or math.inf))
    before = None
    for era in retired + [record]:
        chain = book.keys.setdefault(site, {}).setdefault(era['epoch'], [])
        last = {each['site']: each['n'] for each in before['last']} if chain else {}
        chain.append((before['ended_by'] if chain else 1, last, era['keys']['statement']))
        book.used.setdefault(site, set()).update(used_by(era))
        before = era
    if site == book.site:
        book.log_keys[record['epoch']] = record['keys']['log']
