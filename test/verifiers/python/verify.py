#!/usr/bin/env python3
"""Verifies gridnode ledgers with Python and its `cryptography` package alone (docs/internals/ledger.md).

    verify.py log DIR...         each export alone: signed head, tiles, entries, decisions
    verify.py audit [--until END] [--departed SITE]... DIR...
                                 also compares all exports in and below these directories
    verify.py vectors FILE...    the cases of test/vectors/ledger

It shares no code with gridnode. It does not replay the accounts. Each fault is a line that names
site, entry and rule. Exit code 0: all holds; 1: something does not; 2: invalid arguments;
4: the period lacks evidence. END is the last month or day in UTC, `last-month`, or a time
as in RFC 3339.
"""
import argparse, os, re, sys, time
from datetime import datetime, timedelta, timezone
from audit import Audit
from log import Log
from period import complete_pairs, missing_evidence
from vectors import run_vectors


def period_end(text):
    if text == 'last-month':
        end = datetime.now(timezone.utc).replace(day=1, hour=0, minute=0, second=0, microsecond=0)
    elif re.fullmatch(r'\d{4}-\d\d', text):
        end = (datetime.fromisoformat(f'{text}-01T00:00+00:00') + timedelta(days=31)).replace(day=1)
    elif re.fullmatch(r'\d{4}-\d\d-\d\d', text):
        end = datetime.fromisoformat(f'{text}T00:00+00:00') + timedelta(days=1)
    else:
        end = datetime.strptime(text, '%Y-%m-%dT%H:%M:%S' + ('.%f%z' if '.' in text else '%z'))
    return (end - datetime.fromtimestamp(0, timezone.utc)) // timedelta(milliseconds=1)


def exports_in(path, depth=8):
    """A directory with tiles counts too, so that a lost checkpoint is reported."""
    names = sorted(os.listdir(path)) if depth and os.path.isdir(path) else []
    if 'checkpoint' in names or 'tile' in names:
        return [path]
    return [found for name in names for found in exports_in(os.path.join(path, name), depth - 1)]


def verify_each(paths, keeps_copies):
    """Returns the exit code and the logs."""
    code, logs = 0, []
    for path in paths:
        if not os.path.isfile(os.path.join(path, 'checkpoint')):
            print(f'{path}: there is no checkpoint, so this is no exported ledger')
            code = max(code, 2)
            continue
        log = Log(path, keeps_copies)
        log.verify()
        logs.append(log)
        for line in list(log.lines())[:50]:
            print(line)
        for each in log.decisions:
            voters = ', '.join(sorted(each['consents'])) or '(not recorded)'
            print(f'{log.site}: decision {each["id"][:16]}, voted for by {voters}')
        print(f'{log.site}: {log.size} entries, {len(log.faults)} faults')
        code = 1 if log.faults else code
    return code, logs


def run_audit(words):
    parser = argparse.ArgumentParser(prog='verify.py audit')
    parser.add_argument('--until', type=period_end, metavar='END')
    parser.add_argument('--departed', action='append', default=[], metavar='SITE')
    parser.add_argument('paths', nargs='+', metavar='DIR')
    options = parser.parse_args(words)
    paths = [found for path in options.paths for found in exports_in(path) or [path]]
    code, logs = verify_each(paths, True)
    if len(logs) < len(paths):
        return 2
    audit = Audit(logs)
    findings = audit.findings()
    for line in findings:
        print(line)
    if code or findings:
        return 1
    for site in options.departed:
        if not any(site in log.book.roots for log in logs):
            parser.error(f'--departed: no export knows the site {site}')
    for site, log in audit.newest.items():
        if not log.proven:
            print(f'incomplete: the snapshot of {site} is not proven')
        if not log.lists_all_decisions:
            print(f'incomplete: decisions or votes of {site} may be missing')
    for one, other, ms in complete_pairs(audit):
        date = time.strftime('%Y-%m-%dT%H:%M:%S', time.gmtime(ms // 1000))
        print(f'{one} and {other}: complete up to {date}.{ms % 1000:03}Z')
    if options.until is None:
        return 0
    missing = sorted(set(missing_evidence(audit, options.until, set(options.departed))))
    for line in missing:
        print(f'missing: {line}')
    return 4 if missing else 0


def main(command='', *paths):
    if command not in ('log', 'audit', 'vectors') or not paths:
        print(__doc__, file=sys.stderr)
        return 2
    if command == 'vectors':
        return 1 if sum(run_vectors(path) for path in paths) > 0 else 0
    return run_audit(paths) if command == 'audit' else verify_each(paths, False)[0]


if __name__ == '__main__':
    sys.exit(main(*sys.argv[1:]))
