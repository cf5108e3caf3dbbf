"""Runs the cases of test/vectors/ledger, whose readme describes them."""
import base64, json, os, re, tempfile
from log import Log
from merkle import consistency_holds, inclusion_holds, leaf_hash
from notes import (Fault, key_id, need, open_vkey, parse_checkpoint, parse_note, signature_holds,
                   signed_by, unbase64)
from statement import Statement


def unhex(texts):
    return [bytes.fromhex(text) for text in texts]


def check_signature(case):
    key, message, signature = unhex([case['public_key'], case['message'], case['signature']])
    need(signature_holds(key, message, signature), 'I1', 'the signature does not hold')
    return {}


def check_checkpoint(case):
    text, signatures = parse_note(bytes_of(case, 'note'))
    origin, size, root = parse_checkpoint(text)
    name, kind, key = open_vkey(case['vkey'])
    need(kind == 1 and name == origin and origin == case['origin'], 'I1', 'another log')
    need(signed_by(text, signatures, name, key), 'I1', 'the signature does not hold')
    return {'size': size, 'root': root.hex()}


def check_statement(case):
    statement = Statement(bytes_of(case, 'note'))
    name, kind, key = open_vkey(case['vkey'])
    need(kind == 1 and name == statement.signer_name(), 'I1', 'another signer')
    need(statement.signed_with(key.hex()), 'I1', 'the signature does not hold')
    return {'sid': statement.sid, 'kind': statement.kind}


def cosigned_at(text, signatures, vkey):
    """The time (seconds since 1970) at which a witness says it saw the checkpoint."""
    name, kind, key = open_vkey(vkey)
    need(kind == 4, 'I1', 'no key of a witness')
    for other, ident, data in signatures:
        if (other, ident) == (name, key_id(name, 4, key)):
            need(len(data) == 72, 'I1', 'a cosignature has 72 bytes')
            time = int.from_bytes(data[:8], 'big')
            message = f'cosignature/v1\ntime {time}\n{text}'.encode()
            need(1 <= time <= 8_640_000_000_000 and signature_holds(key, message, data[8:]), 'I1',
                 'the cosignature does not hold')
            return time
    raise Fault('I1', 'the witness has not signed')


def check_cosignature(case):
    text, signatures = parse_note(bytes_of(case, 'note'))
    parse_checkpoint(text)
    return {'time': cosigned_at(text, signatures, case['vkey'])}


def check_inclusion(case):
    leaf, root, *proof = unhex([case['leaf_hash'], case['root'], *case['proof']])
    need({len(each) for each in (leaf, root, *proof)} == {32}, 'I1', 'a hash has 32 bytes')
    need(inclusion_holds(leaf, case['index'], case['size'], root, proof), 'I1', 'not included')
    return {}


def check_consistency(case):
    old, new, *proof = unhex([case['from_root'], case['to_root'], *case['proof']])
    need({len(each) for each in (old, new, *proof)} == {32}, 'I1', 'a hash has 32 bytes')
    need(consistency_holds(case['from'], case['to'], old, new, proof), 'I1', 'not consistent')
    return {}


def check_receipt(case):
    """A C2SP tlog-proof: the leaf is in the log whose key is known."""
    match = re.fullmatch(r'c2sp\.org/tlog-proof@v1\nindex (0|[1-9][0-9]{0,15})\n'
                         r'((?:[^\n]+\n)*)\n(.*)', case['receipt'], re.DOTALL)
    need(match and int(match[1]) < 2**53, 'I11', 'no receipt')
    proof = [unbase64(line) for line in match[2].split('\n')[:-1]]
    need(all(len(each) == 32 for each in proof), 'I1', 'a hash has 32 bytes')
    text, signatures = parse_note(match[3].encode())
    origin, size, root = parse_checkpoint(text)
    name, kind, key = open_vkey(case['vkey'])
    need(kind == 1 and name == origin and signed_by(text, signatures, name, key), 'I1',
         'the signature does not hold')
    need(inclusion_holds(leaf_hash(bytes_of(case, 'leaf')), int(match[1]), size, root, proof), 'I1',
         'not included')
    return {'index': int(match[1]), 'size': size}


def bytes_of(case, name):
    encoded = case.get(f'{name}_base64')
    return case[name].encode() if encoded is None else base64.b64decode(encoded)


class Elsewhere(Exception):
    """There is a fault, but not the one that the case names."""


def check_log(case):
    with tempfile.TemporaryDirectory() as directory:
        for path, data in case['files'].items():
            os.makedirs(os.path.dirname(os.path.join(directory, path)), exist_ok=True)
            with open(os.path.join(directory, path), 'wb') as file:
                file.write(base64.b64decode(data))
        log = Log(directory)
        log.verify()
    if log.faults:
        # The log as a whole comes last.
        index, fault = min(log.faults, key=lambda each: each[0] if each[0] >= 0 else log.size)
        if (index, fault.rule) != (case.get('index'), case.get('rule')):
            raise Elsewhere(f'at {index} {fault}')
        raise fault
    return {'site': log.site, 'entries': log.size}


CHECKS = {
    'signature': check_signature, 'checkpoint': check_checkpoint, 'statement': check_statement,
    'cosignature': check_cosignature, 'receipt': check_receipt, 'inclusion': check_inclusion,
    'consistency': check_consistency, 'log': check_log,
}


def run_vectors(path):
    """Runs a file's cases; the number of those with another verdict than expected."""
    with open(path, encoding='utf-8') as file:
        vectors = json.load(file)
    wrong = 0
    for case in vectors['cases']:
        try:
            found = CHECKS[vectors['check']](case)
            verdict, why = 'valid', ''
            if found != case.get('gives', {}) and case['expect'] == 'valid':
                verdict, why = 'differs', f' {found}'
        except (Fault, ValueError) as fault:
            verdict, why = 'invalid', f' {fault}'
        except Elsewhere as fault:
            verdict, why = 'differs', f' {fault}'
        wrong += verdict != case['expect']
        print(f'{vectors["check"]} {case["name"]}: {verdict}{why}')
    return wrong
