"""Canonical JSON, and the fields of statements and other signed records."""
import json, re
from notes import Fault, need, parse_note, sha, signed_by

# Statements. Each line: kind (with `about` or `side`), addressee, then its fields beside the place;
# `@name` is a record below, `[type;most]` a list, `=a|b` one of these words, `a..b` an integer.

FIELDS = r'''
@place e:count fed:hash from:site n:count prev:hash? at:ms
@keys log:hash statement:hash witness:hash network:hash
@close site:site issued:tally received:tally
@last site:site n:count
@head origin:t255 size:count root:hash
federation - at:ms name:name founder:site root:hash nonce:nonce
genesis * root:hash keys:@keys previous:hash? closes:[@close;1000]
key * statement:hash witness:hash last:[@last;1000]
policy/admit * about:=admit admit:site root:hash genesis:hash
policy/federation * about:=federation version:count witnesses:[site;15] quorum:0..15 authorities:[site;15]
tariff * task:amount core_hour:amount gib_hour:amount speed_permille:permille factor_permille_max:permille rounding:=down
heads * heads:[@head;64]
digest * day:tally count:tally root:hash
snapshot * size:count state:hash
evidence * accused:site epoch:count proof:=fork_head|fork_leaf|double_number|malformed|overcharge|fell doc:hash
grant * grantee:site name:allocation amount:amount starts:ms until:ms
credit > limit:amount
contract/offer > side:=offer job:hash auction:auction bid:hash tariff:hash factor_permille:permille cores:count memory_mib:count walltime_s:count lease_s:count accept_s:count tasks_max:count interim_s:count exposure_permille:1..1000 auto_permille:0..1000 arbiter:site?
contract/agree > side:=agree contract:hash
hold > contract:hash amount:amount tasks:count valid_until:ms doc:hash grant:hash?
held > hold:hash
declined > hold:hash reason:t256
usage > hold:hash amount:amount final:0..1 tasks:tally core_s:tally gib_s:tally meter:hash
accept > hold:hash usage:hash amount:amount final:0..1
void > hold:hash reason:t256
dispute > hold:hash usage:hash contested:amount reason:t256 doc:hash?
resolve/offer > side:=offer hold:hash amount:amount
resolve/agree > side:=agree resolve:hash
resolve/forgive > side:=forgive hold:hash amount:amount
resolve/ruling > side:=ruling hold:hash amount:amount note:t2048
resolve/clause > side:=clause hold:hash usage:hash amount:amount proof:hash?
settle/offer > side:=offer amount:amount payer:=author|addressee reference:t256
settle/agree > side:=agree settle:hash
settle/forgive > side:=forgive amount:amount reference:t256
reconcile/offer > side:=offer issued:tally received:tally state:hash
reconcile/agree > side:=agree reconcile:hash
reconcile/close > side:=close epoch:2..1000000000 ends:tally received:tally last:hash? issued:tally own:hash?
'''
OTHER_FIELDS = r'''
@governor site:site key:hash
@former site:site e:tally n:tally
@expelled site:site kept:[site;10000]
@motion fed:hash term:tally after:hash? version:1..1099511627776 governors:[@governor;15] threshold:1..15 witnesses:[site;15] quorum:0..15 authorities:[site;15] former:[@former;10000] expelled:[@expelled;10000]
@decision motion:@motion votes:[t512;45]
@vote motion:hash site:site round:tally step:=support|commit
@consent motion:hash site:site
@decided entries:tally count:tally ids:hash consents:tally
@exported entries:tally root:hash at:ms confirmed:[t63;10000]
@retired epoch:tally keys:@keys ended_by:tally last:[@last;1000]
@members genesis:hash epoch:tally root:hash keys:@keys retired:[@retired;4096]
@admissions site:site root:hash genesis:hash? sponsor:site policy:hash?
@directions e:tally n:tally sid:hash? at:tally
@publics sid:hash prev:hash?
@frontier size:tally peaks:[hash;53]
@bookhead site:site epoch:tally federation:hash federation_name:t4096 founder:site founder_root:hash frontier:@frontier
'''
SITE = r'(?=.{1,63}$)[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*'
PATTERNS = {
    'hash': r'[0-9a-f]{64}', 'nonce': r'[0-9a-f]{32}', 'site': SITE,
    'name': r'(?=.{1,63}$)[a-z0-9]([a-z0-9.-]*[a-z0-9])?',
    'allocation': r'(?=.{1,63}$)[a-z0-9]([a-z0-9._-]*[a-z0-9])?',
    'auction': r'[0-9a-z][0-9a-z.:-]{0,63}', 'amount': r'0|[1-9][0-9]{0,18}',
}
RANGES = {'count': (1, 10**9), 'tally': (0, 2**53 - 1), 'permille': (1, 10**6),
          'ms': (0, 8_640_000_000_000_000)}


def read_fields():
    records, kinds = {}, {}
    for line in filter(None, (FIELDS + OTHER_FIELDS).split('\n')):
        head, *fields = line.split(' ')
        if head[0] == '@':
            records[head] = dict(field.split(':', 1) for field in fields)
            continue
        to, *fields = fields
        fields = dict(field.split(':', 1) for field in fields)
        if to != '-':
            fields |= records['@place'] | {'to': 'site' if to == '>' else '=*'}
        kinds[head] = fields
    return records, kinds


RECORDS, KINDS = read_fields()


def has_type(value, kind):
    if kind[0] == '@':
        return has_fields(value, RECORDS[kind])
    if kind[0] == '[':
        item, most = kind[1:-1].split(';')
        return isinstance(value, list) and len(value) <= int(most) \
            and all(has_type(one, item) for one in value)
    if kind in RANGES or '..' in kind:
        low, high = RANGES.get(kind) or map(int, kind.split('..'))
        return type(value) is int and low <= value <= high
    if not isinstance(value, str):
        return False
    if kind[0] == '=':
        return value in kind[1:].split('|')
    if re.fullmatch(r't[0-9]+', kind):
        return len(value.encode()) <= int(kind[1:])
    if kind[-1] == '?':
        return value == '' or has_type(value, kind[:-1])
    return bool(re.fullmatch(PATTERNS[kind], value)) and (kind != 'amount' or int(value) < 2**63)


def has_fields(value, fields):
    return isinstance(value, dict) and value.keys() == fields.keys() \
        and all(has_type(value[name], kind) for name, kind in fields.items())


def members(pairs):
    for key, _ in pairs:
        if not re.fullmatch(r'[a-z0-9_]{1,64}', key) or key in ('__proto__', 'constructor'):
            raise ValueError(f'the key {key[:80]!r}')
    return dict(pairs)


def depth(value):
    if not isinstance(value, (dict, list)):
        return 0
    inner = value.values() if isinstance(value, dict) else value
    return 1 + max(map(depth, inner), default=0)


def refuse_number(text):
    raise ValueError(f'no integer: {text}')


def canonical_json(text):
    """The value of a text that is its canonical encoding."""
    try:
        value = json.loads(text, object_pairs_hook=members, parse_float=refuse_number,
                           parse_constant=refuse_number)
        again = json.dumps(value, ensure_ascii=False, sort_keys=True, separators=(',', ':'))
        again.encode()
        need(again == text and depth(value) <= 12, 'I11', 'not canonical JSON')
        return value
    except (ValueError, RecursionError) as error:
        raise Fault('I11', f'not canonical JSON: {str(error)[:80]}')


class Statement:
    """A statement whose syntax holds [LEDGER-1]; its signature is not checked yet."""

    def __init__(self, note):
        need(len(note) <= 16 * 1024, 'I11', 'more than 16 KiB')
        self.text, self.signatures = parse_note(note)
        need(len(self.signatures) == 1, 'I11', 'not exactly one signature')
        match = re.fullmatch(r'gridnode/v1/([a-z][a-z0-9_-]{0,63})\n([^\n]*)\n', self.text)
        need(match, 'I11', 'the text is not gridnode/v1/<kind> and one line')
        self.kind, self.body = match[1], canonical_json(match[2])
        need(isinstance(self.body, dict), 'I11', 'the body is no object')
        tag = {'policy': 'about', 'contract': 'side', 'resolve': 'side', 'settle': 'side',
               'reconcile': 'side'}.get(self.kind)
        fields = KINDS.get(f'{self.kind}/{self.body.get(tag)}' if tag else self.kind)
        need(fields, 'I11', f'an unknown kind, {self.kind}')
        need(has_fields(self.body, fields), 'I11', f'the fields are not those of {self.kind}')
        self.sid = sha(self.text.encode()).hex()

    def signer_name(self):
        if self.kind == 'federation':
            return f'{self.body["founder"]}/gridnode/root'
        if self.kind in ('genesis', 'key'):
            return f'{self.body["from"]}/gridnode/root'
        return f'{self.body["from"]}/gridnode/s{self.body["e"]}'

    def signed_with(self, key):
        return signed_by(self.text, self.signatures, self.signer_name(), bytes.fromhex(key))


def record_in(text, kind):
    try:
        value = canonical_json(text)
    except Fault:
        return None
    return value if has_type(value, kind) else None


def open_record(note, kind, signers):
    """The body of a note of this kind, if a (name, key) of signers(body) signed it, or None."""
    try:
        text, signatures = parse_note(note)
    except Fault:
        return None
    match = re.fullmatch(f'gridnode/v1/{kind}\n([^\n]*)\n', text)
    body = match and len(signatures) == 1 and len(note) <= 2**20 and record_in(match[1], f'@{kind}')
    if body and any(signed_by(text, signatures, name, bytes.fromhex(key))
                    for name, key in signers(body)):
        return body
    return None
