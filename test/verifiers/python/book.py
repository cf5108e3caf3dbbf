"""The state of a log without its amounts: members, keys and sequences."""
from collections import namedtuple
from notes import Fault, need, sha, sound_key

# A statement in one log. `key` verified its signature, and is None if only a snapshot lists it.
# `at` is None if the statement counts as undated [AUDIT-3].
Copy = namedtuple('Copy', 'sid at key')
START = (1, 0, '', 0)
BACKDATED_MS = 29 * 86_400_000


class Book:
    def __init__(self, site, keeps_copies):
        self.site, self.federation, self.founder = site, '', ''
        self.admitted, self.roots, self.keys, self.log_keys = {}, {}, {}, {}
        self.sequences, self.publics, self.genesis, self.used, self.current = {}, {}, {}, {}, {}
        self.keeps_copies = keeps_copies
        self.copies = {}  # (from, to, epoch) -> number -> Copy
        self.heads = set()  # (epoch, origin, size, root) of the site's own `heads` statements
        self.snapshots = {}  # index -> fingerprint
        self.pruned = {}  # (from, to) -> (epoch, number) in the snapshot
        self.reading = 0  # the last clock reading [AUDIT-2]

    def position(self, author, to):
        """The epoch, number, sid and date of a sequence's latest statement."""
        return self.sequences.get((author, to), START)

    def has_own_publics(self):
        """A statement that a snapshot omits could not be compared with its copies [AUDIT-6]."""
        known = self.publics.get((self.site, self.genesis[self.site][0]), {})
        return all(number in known for number in range(1, self.position(self.site, '*')[1] + 1))

    def fingerprint(self):
        """Covers the parts of a snapshot that could incriminate another site."""
        keys = [(site, self.roots[site], epoch, number, sorted(last.items()), key)
                for site, epochs in self.keys.items() for epoch, chain in epochs.items()
                for number, last, key in chain]
        return sha(repr((sorted(keys), sorted(self.sequences.items()))).encode())

    def observe(self, statement, key, previous_at):
        """Keeps what the audit needs of a valid statement."""
        body = statement.body
        author, to, epoch, at = (body[name] for name in ('from', 'to', 'e', 'at'))
        own = author == self.site
        offline = statement.kind in ('genesis', 'key')
        if self.keeps_copies:
            date = None if offline else at
            self.copies.setdefault((author, to, epoch), {})[body['n']] = Copy(statement.sid, date, key)
        if own and statement.kind == 'heads':
            self.heads.update((epoch, each['origin'], each['size'], each['root']) for each in body['heads'])
        backdated = statement.kind == 'contract' and at == self.position(to, author)[3] - BACKDATED_MS
        if own and epoch == self.genesis[author][0] and at > previous_at and not backdated and not offline:
            self.reading = at

    def check(self, index, statement):
        """The statement's place, its signature, and what it says about members and keys."""
        body, kind = statement.body, statement.kind
        if index == 0:
            need(kind == 'federation', 'I1', 'entry 0 is no federation statement')
            need(statement.signed_with(body['root']), 'I1', 'the signature does not hold')
            self.federation, self.founder = statement.sid, body['founder']
            self.admitted[body['founder']] = (body['root'], '')
            return
        need(kind != 'federation', 'I1', 'a federation statement is entry 0')
        author, to, own = body['from'], body['to'], body['from'] == self.site
        need((index == 1) <= (kind == 'genesis' and own and body['e'] == 1),
             'I1', 'entry 1 is not the genesis of the log')
        need(own or to in (self.site, '*'), 'I1', f'from {author} to {to}')
        need(body['fed'] == self.federation, 'I1', 'of another federation')
        key = self.key_for(statement)
        need(statement.signed_with(key), 'I1', 'the signature does not hold')
        if own and kind == 'snapshot':
            self.snapshots[index] = self.fingerprint()
        previous_at = self.position(author, to)[3]
        self.place(statement)
        if kind == 'genesis':
            self.genesis[author], self.roots[author] = (body['e'], statement.sid), body['root']
            self.current[author] = body['keys'] | {'root': body['root']}
            self.used.setdefault(author, set()).update(used_by(body))
            self.keys.setdefault(author, {})[body['e']] = [(1, {}, body['keys']['statement'])]
            if own:
                self.log_keys[body['e']] = body['keys']['log']
        elif kind == 'key':
            last = {each['site']: each['n'] for each in body['last']}
            if body['e'] == self.genesis[author][0]:
                self.current[author] |= {use: body[use] for use in ('statement', 'witness')}
            self.used[author].update(used_by(body))
            self.keys[author][body['e']].append((body['n'], last, body['statement']))
            self.keys[author][body['e']].sort(key=lambda each: each[0])
        elif kind == 'policy' and body['about'] == 'admit':
            root, genesis = self.admitted.get(body['admit'], (body['root'], body['genesis']))
            need(root == body['root'] and genesis in ('', body['genesis']),
                 'I5', f'{body["admit"]} was admitted with other keys')
            self.admitted.setdefault(body['admit'], (root, genesis))
        elif kind == 'reconcile' and body['side'] == 'close':
            self.close(body)
        self.observe(statement, key, previous_at)

    def close(self, body):
        """From here on the addressee speaks in its new epoch, from number 1."""
        sequence = (body['to'], body['from'])
        epoch, last, sid, at = self.position(*sequence)
        if body['epoch'] > epoch:
            need(self.genesis[body['to']][0] >= body['epoch']
                 and (body['ends'], body['received'], body['last']) == (epoch, last, sid), 'I5',
                 'the close is not of what this log holds')
            self.sequences[sequence] = (body['epoch'], 0, '', at)

    def key_for(self, statement):
        """The key that is valid for this statement here, in hexadecimal."""
        body, author = statement.body, statement.body['from']
        if statement.kind == 'genesis':
            need(author in self.admitted or author == self.site, 'I1', f'{author} is no member')
            root, genesis = self.admitted.get(author, (body['root'], ''))
            epoch, before = self.genesis.get(author, (0, ''))
            need(body['e'] == epoch + 1, 'I1', f'epoch {body["e"]} follows epoch {epoch}')
            need(body['previous'] == before and (before or not body['closes']) and body['n'] == 1
                 and body['prev'] == '', 'I5', 'the genesis does not follow the one before')
            need(self.roots.get(author, root) == body['root']
                 and (before or genesis in ('', statement.sid)), 'I5',
                 f'{author} was admitted with another genesis')
            self.need_new_keys(author, body['keys'] | {'root': body['root']}, body)
            return body['root']
        for site in (author, *([body['to']] if body['to'] != '*' else [])):
            need(site in self.admitted and site in self.keys, 'I1', f'{site} is no member')
        need(body['e'] in self.keys[author], 'I1', f'of epoch {body["e"]}, which this log does not know')
        if statement.kind == 'key':
            keys = {use: body[use] for use in ('statement', 'witness')}
            self.need_new_keys(author, self.current[author] | keys, body)
            return self.roots[author]
        return self.statement_key(author, body['to'], body['e'], body['n'])

    def statement_key(self, author, to, epoch, number):
        chain = self.keys.get(author, {}).get(epoch, [])
        for (_, _, key), (first, last, _) in zip(chain, chain[1:]):
            if number < first if to == '*' else number <= last.get(to, 0):
                return key
        return chain[-1][2] if chain else None

    def need_new_keys(self, author, keys, body):
        need(len(set(keys.values())) == 5
             and all(sound_key(bytes.fromhex(key)) for key in keys.values())
             and not self.used.get(author, set()) & used_by(body), 'I1', 'keys that must not sign')

    def place(self, statement):
        """Own sequences and those of a counterparty have no gaps; other public ones may."""
        body, sid = statement.body, statement.sid
        author, to, epoch, number, prev = (body[name] for name in ('from', 'to', 'e', 'n', 'prev'))
        own_epoch = self.genesis.get(self.site, (1, ''))[0]
        if to == '*':
            known = self.publics.setdefault((author, epoch), {})
            if number in known:
                raise twice(number, known[number][0] == sid)
            before = '' if number == 1 else known.get(number - 1, (prev,))[0]
            after = known.get(number + 1, (None, sid))[1]
            known[number] = (sid, prev)
            if author != self.site or epoch < own_epoch:
                need(before == prev and after == sid, 'I2', f'number {number} does not follow')
                return
        last_epoch, last, last_sid, last_at = self.position(author, to)
        if epoch > last_epoch and number == 1 and (
                statement.kind == 'genesis' or statement.kind == 'reconcile'
                and body['side'] == 'close' and (body['issued'], body['own']) == (last, last_sid)
                and self.genesis[author][0] >= epoch):
            last_epoch, last, last_sid = epoch, 0, ''
        need(epoch == last_epoch, 'I1', f'of epoch {epoch}, expected epoch {last_epoch}')
        if number <= last:
            raise twice(number, number < last or sid == last_sid)
        self.sequences[author, to] = (epoch, number, sid, body['at'])
        need(number == last + 1, 'I2', f'number {number}, expected number {last + 1}')
        need(prev == last_sid, 'I2', f'number {number} does not follow the one before')
        need(body['at'] >= last_at, 'I8', 'its time is before that of the one before')


def used_by(body):
    """Keys that sign once and never again: those for statements, and for the log."""
    keys = body.get('keys', body)
    return {keys[use] for use in ('statement', 'log') if use in keys}


def twice(number, same):
    return Fault('I5', 'the statement is in the log already') if same \
        else Fault('I2', f'a second statement with number {number}')
