// Listings of busy clusters, for the tests and the fuzzer of the calendar parsers.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'

const captured = (name: string): string =>
  readFileSync(join(import.meta.dirname, '../../fixtures/calendars', name), 'utf8')

export const listedEpochMs = Date.parse('2026-12-29T02:10:00Z')
const inHours = (hours: number): number => listedEpochMs / 1_000 + hours * 3_600

export const gridEngineListings = {
  queues: captured('qstat.xml'),
  hosts: captured('qhost.xml'),
  reservations: captured('qrstat.xml'),
  jobs: '=====\njob_number:   1\nar_id:   1\n=====\njob_number:   2\n',
  settings: 'params   none\ndefault_duration   INFINITY\n',
}

const reservation = (name: string, from: number, rest: string): string =>
  `ReservationName=${name} StartTime=${inHours(from)} EndTime=${inHours(from + 2)} Duration=02:00:00 ${rest}\n`

export const slurmListings = {
  nodes: [
    'n1|main*|allocated|8/0/0/8',
    'n2|main*|mixed|4/4/0/8',
    'n3|main*|reserved|0/8/0/8',
    'n4|main*|maint|0/8/0/8',
    'n5|main*|drained|0/0/8/8',
  ]
    .map((start) => `${start}|4096|0|infinite|(null)|(null)|up|UNLIMITED|(null)|\n`)
    .join(''),
  topology: 'main 8 1 4\n',
  jobs: `n1|2|${inHours(1)}|(null)|\nn[1-2]|8|${inHours(3)}|(null)|\nn2|2|NONE|(null)|\n`,
  reservations:
    reservation('course', -1, 'Nodes=n[3-4] Flags=WEEKLY,SPEC_NODES TRES=cpu=16') +
    reservation('saved', 4, 'Nodes=n1 Flags=   NodeName=n1 CoreIDs=0-1 TRES=cpu=4') +
    reservation('next', 6, 'Nodes=n1 Flags=   NodeName=n1 CoreIDs=1-2 TRES=cpu=4') +
    reservation('new', 4, 'Nodes=n2 Flags= TRES=cpu=2') +
    reservation('licenses', 0, 'Nodes=(null) Flags=ANY_NODES TRES=license/x=1'),
}
