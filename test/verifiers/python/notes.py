"""Ed25519 signatures, signed notes and checkpoints."""
import base64, hashlib, re
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey


class Fault(Exception):
    """What does not hold: an invariant of docs/internals/ledger.md and a sentence."""

    def __init__(self, rule, detail):
        super().__init__(f'[{rule}] {detail}')
        self.rule = rule


def need(condition, rule, detail):
    if not condition:
        raise Fault(rule, detail)


# Ed25519: keys are canonical and of prime order, R is not the identity; OpenSSL does the rest.

P, L = 2**255 - 19, 2**252 + 27742317777372353535851937790883648493
D = -121665 * pow(121666, -1, P) % P


def add(p, q):
    """The sum of two points (x, y, z, t) as in RFC 8032, section 5.1.4."""
    a, b = (p[1] - p[0]) * (q[1] - q[0]) % P, (p[1] + p[0]) * (q[1] + q[0]) % P
    c, d = 2 * p[3] * q[3] * D % P, 2 * p[2] * q[2] % P
    e, f, g, h = b - a, d - c, d + c, b + a
    return e * f % P, g * h % P, f * g % P, e * h % P


def sound_key(key):
    """Whether 32 bytes encode, canonically, a point of prime order other than the identity."""
    if len(key) != 32:
        return False
    number = int.from_bytes(key, 'little')
    y, odd = number % 2**255, number >> 255
    square = (y * y - 1) * pow(D * y * y + 1, -1, P) % P
    x = pow(square, (P + 3) // 8, P)
    if x * x % P != square:
        x = x * pow(2, (P - 1) // 4, P) % P
    if y >= P or x * x % P != square or (x == 0 and odd) or (x, y) == (0, 1):
        return False
    x = x if x % 2 == odd else P - x
    doubled, total = (x, y, 1, x * y % P), (0, 1, 1, 0)
    for bit in range(L.bit_length()):
        if L >> bit & 1:
            total = add(total, doubled)
        doubled = add(doubled, doubled)
    return total[0] == 0 and total[1] == total[2]


known_keys = {}


def signature_holds(key, message, signature):
    if key not in known_keys:
        known_keys[key] = Ed25519PublicKey.from_public_bytes(key) if sound_key(key) else None
    if known_keys[key] is None or len(signature) != 64 or signature[:32] == b'\1' + bytes(31):
        return False
    try:
        known_keys[key].verify(signature, message)
        return True
    except InvalidSignature:
        return False


# Signed notes (C2SP signed-note) and verifier keys as Go writes them: name+hash+base64(type, key).

def sha(*parts):
    return hashlib.sha256(b''.join(parts)).digest()


def unbase64(text):
    data = base64.b64decode(text, validate=True)
    if base64.b64encode(data).decode() != text:
        raise ValueError('not the one encoding')
    return data


def key_id(name, kind, key):
    return sha(name.encode(), b'\n', bytes([kind]), key)[:4]


def open_vkey(text):
    """(name, type, key) of a verifier key."""
    name, ident, rest = text.split('+', 2)
    data = unbase64(rest)
    need(key_id(name, data[0], data[1:]).hex() == ident, 'I1', 'the verifier key has another id')
    return name, data[0], data[1:]


def parse_note(note):
    """(text, [(name, key id, signature)]) of a note's bytes."""
    try:
        whole = note.decode('utf-8')
    except UnicodeDecodeError:
        raise Fault('I11', 'not UTF-8')
    text, empty, rest = whole.rpartition('\n\n')
    need(empty and not re.search(r'[\0-\t\x0b-\x1f]', whole), 'I11', 'no signed note')
    need(rest.endswith('\n'), 'I11', 'the note does not end in a newline')
    lines, signatures = rest[:-1].split('\n'), []
    need(len(lines) <= 16, 'I11', 'more than 16 signatures')
    for line in lines:
        match = re.fullmatch(r'— ([^\s+]+) ([A-Za-z0-9+/=]+)', line)
        try:
            data = unbase64(match[2]) if match else b''
        except ValueError:
            data = b''
        need(len(data) >= 5, 'I11', 'a signature line is not "— <key name> <base64>"')
        signatures.append((match[1], data[:4], data[4:]))
    return text + '\n', signatures


def signed_by(text, signatures, name, key):
    for other, ident, signature in signatures:
        if other == name and ident == key_id(name, 1, key):
            return signature_holds(key, text.encode(), signature)
    return False


def parse_checkpoint(text):
    """(origin, size, root) of a checkpoint's text."""
    match = re.fullmatch(r'([^\s+]{1,255})\n(0|[1-9][0-9]{0,15})\n([A-Za-z0-9+/]{43}=)\n', text)
    try:
        root = unbase64(match[3]) if match else b''
    except ValueError:
        root = b''
    need(root and int(match[2]) < 2**53, 'I1', 'no checkpoint: origin, size and root')
    return match[1], int(match[2]), root
