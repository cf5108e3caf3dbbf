"""Verifies the files `decisions` and `decided` of an export (I14)."""
import json
from notes import need, sha
from statement import open_record, record_in


def check_decisions(log):
    """Sets log.decisions to the adopted motions, each with its id and consents."""
    data = log.read('decisions') if log.has('decisions') else b''
    *lines, rest = data.decode(errors='replace').split('\n')
    need(rest == '', 'I14', 'the decisions are truncated')
    last = {'id': '', 'term': 0}
    for line in lines:
        last = adopt(log.book, last, line)
        log.decisions.append(last)
    ids = log.decision_ids()
    for epoch, origin, number, ident in sorted(log.book.heads):
        if (epoch, origin) == (log.epoch, 'gridnode/v1/decision'):
            need(ids[number - 1:number] == [ident], 'I14',
                 f'decision {number} is not the one that the log records')
    if not log.has('decided'):
        need(log.confirmed is None, 'I14', 'the export is dated, but lacks the file decided')
        return
    totals = log.signed_file('decided', 'I14')
    count = totals['count']
    need(count <= len(ids) and sha(''.join(ids[:count]).encode()).hex() == totals['ids'], 'I14',
         'the decisions are not those that the site signed')
    consents = sum(len(each['consents']) for each in log.decisions[:count])
    # A downgrade drops all consents [GOVERN-11].
    need(not 0 < consents < totals['consents'], 'I14', 'consents are missing')
    log.lists_all_decisions = totals['entries'] >= log.size and consents >= totals['consents']


def adopt(book, last, line):
    """Returns the motion of the next decision, with its id [GOVERN-2]."""
    body = record_in(line, '@decision')
    need(body, 'I14', 'a decision is malformed')
    motion = body['motion']
    text = f'gridnode/v1/motion\n{json.dumps(motion, separators=(",", ":"))}\n'.encode()
    ident, term, after = sha(text).hex(), motion['term'], motion['after']
    need(len(text) <= 256 * 1024 and motion['fed'] == book.federation and valid_motion(motion),
         'I14', f'motion {ident} is invalid')
    is_recovery = term > 0 and not after
    if is_recovery:
        follows = term > last['term'] \
            or term == last['term'] and not last['after'] and ident < last['id']
    else:
        follows = (after, term) == (last['id'], last['term']) \
            and (not after or motion['version'] == last['version'] + 1)
    need(follows, 'I14', f'motion {ident} does not follow the preceding decision')
    oldest = {each['site']: each['key'] for each in (last if after else motion)['governors']}
    voters = set(oldest) if after or is_recovery else {book.founder}
    needed, rounds = last['threshold'] if after else len(voters), {}
    for vote in authentic(book, body['votes'], 'vote', oldest):
        if (vote['motion'], vote['step']) == (ident, 'commit'):
            rounds.setdefault(vote['round'], set()).add(vote['site'])
    need(any(len(sites & voters) >= needed for sites in rounds.values())
         and (not is_recovery or any(book.site in sites for sites in rounds.values())),
         'I14', f'motion {ident} lacks the required votes')
    consents = {each['site'] for each in authentic(book, body['votes'], 'consent', oldest)
                if each['motion'] == ident}
    return motion | {'id': ident, 'consents': consents & voters}


def authentic(book, notes, kind, oldest):
    """The bodies of the notes of this kind that satisfy GOVERN-3."""
    def signers(body):
        site = body['site']
        for epoch, chain in reversed(book.keys.get(site, {}).items()):
            for _, _, key in reversed(chain):
                yield f'{site}/gridnode/s{epoch}', key
                if key == oldest.get(site):
                    return
    return filter(None, (open_record(note.encode(), kind, signers) for note in notes))


def valid_motion(motion):
    """Applies GOVERN-1."""
    governors, witnesses = [each['site'] for each in motion['governors']], motion['witnesses']
    expelled = {each['site'] for each in motion['expelled']}
    return all(len(set(sites) - expelled) == len(sites)
               for sites in (governors, witnesses, motion['authorities'])) \
        and motion['threshold'] <= len(governors) < 2 * motion['threshold'] \
        and motion['quorum'] <= len(witnesses) \
        and (not witnesses or 3 * motion['quorum'] > 2 * len(witnesses))
