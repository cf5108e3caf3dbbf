// Tests the usage records of a site's own jobs: their fields, and that a record can be imported
// twice.

import { execFileSync } from 'node:child_process'
import {
  jobRecords,
  usageRecords,
  type JobFacts,
} from '../../../protocol/accounting/usage-records.ts'
import type { Microcredits } from '../../../protocol/base/units.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('XML usage record export')

const now = Date.UTC(2026, 2, 10)
const fit: JobFacts = {
  month: '2026-02',
  home: 'a.example',
  site: 'b.example',
  user: 'ada',
  project: 'physics',
  queue: 'night',
  job: '3db7c01a22e94f10',
  name: 'fit',
  tasks: 4,
  failed: 1,
  coreSeconds: 800,
  amount: 36_300_001n,
  ran: { startedEpochMs: now - 300_000, endedEpochMs: now - 150_000, cores: 2 },
}

/** Returns the elements that contain text, in order, each with its block. */
function textsOf(xml: string): string[] {
  let block = ''
  return xml.split('\n').flatMap((line) => {
    const [, name = '', text] = /<urf:([A-Za-z]+)[^>]*>(?:([^<]*)<)?/.exec(line) ?? []
    if (text !== undefined) return [`${block} ${name} ${text}`]
    if (name !== '') block = name.replace('Block', '')
    return []
  })
}

t('a record names the user and project, with its elements in the required order', () => {
  const [id, ...texts] = textsOf(jobRecords([fit], now))
  assert.match(id!, /^RecordIdentity RecordId a\.example\/usage\/[0-9a-f]{64}$/)
  assert.equal(texts, [
    'RecordIdentity CreateTime 2026-03-10T00:00:00.000Z',
    'RecordIdentity Site b.example',
    'SubjectIdentity LocalUserId ada',
    'SubjectIdentity LocalGroupId physics',
    'SubjectIdentity GlobalUserId ada@a.example',
    'SubjectIdentity GlobalGroupId a.example',
    'SubjectIdentity Site a.example',
    'ComputeUsage CpuDuration PT800S',
    // Four parallel tasks take less than 400 s of wall-clock time.
    'ComputeUsage WallDuration PT150S',
    'ComputeUsage StartTime 2026-03-09T23:55:00.000Z',
    'ComputeUsage EndTime 2026-03-09T23:57:30.000Z',
    'ComputeUsage Processors 6',
    'ComputeUsage Charge 36.300001',
    'JobUsage GlobalJobId a.example/job/3db7c01a22e94f10',
    'JobUsage JobName fit',
    'JobUsage MachineName b.example',
    'JobUsage SubmitHost a.example',
    'JobUsage Queue night',
    'JobUsage Status completed',
  ])
})

t('usage stored without start and end times is given times within its month', () => {
  const timesOf = (month: string): string[] =>
    textsOf(jobRecords([{ ...fit, month, ran: undefined }], now))
      .filter((text) => /(Start|End)Time/.test(text))
      .map((text) => text.slice(-24, -14))
  assert.equal(timesOf('2026-02'), ['2026-02-01', '2026-03-01'])
  assert.equal(timesOf('2026-03'), ['2026-03-01', '2026-03-10'])
  assert.equal(timesOf('2026-04'), ['2026-04-01', '2026-04-01'])
})

t('a reissued record keeps its id, and each month, job and site has a distinct one', () => {
  const idOf = (change: Partial<JobFacts>): string =>
    textsOf(jobRecords([{ ...fit, ...change }], now))[0]!
  assert.equal(idOf({ amount: 1n, tasks: 9, ran: undefined }), idOf({}))
  const others = [{ month: '2026-03' }, { site: 'c.example' }, { job: '00' }, { project: 'x' }]
  assert.equal(new Set([{}, ...others].map(idOf)).size, 5)
})

/** Four parallel tasks of 3 s. */
const usage = {
  host: 'b.example',
  home: 'a.example',
  usage: 'ab'.repeat(32),
  hold: 'cd'.repeat(32),
  job: '3db7c01a22e9'.padEnd(64, '0'),
  cores: 1,
  heldEpochMs: now - 3_000,
  claimedEpochMs: now,
  used: { tasks: 4, core_s: 12, gib_s: 0 },
  amount: 1n as Microcredits,
}

t("a host's record has the home's job id, a processor count and, if known, the status", () => {
  const fields = (failed?: number): string[] =>
    textsOf(usageRecords([{ ...usage, ...(failed !== undefined && { failed }) }])).filter((text) =>
      /Wall|Processors|GlobalJobId|Status/.test(text),
    )
  const common = [
    'ComputeUsage WallDuration PT3S',
    'ComputeUsage Processors 4',
    'JobUsage GlobalJobId a.example/job/3db7c01a22e9',
  ]
  assert.equal(fields(), common)
  assert.equal(fields(4), [...common, 'JobUsage Status failed'])
  assert.equal(fields(0), [...common, 'JobUsage Status completed'])
})

/** Prints the rows that APEL's loader would insert into its database. */
const apelReader = `import json, sys
from apel.db.loader.record_factory import RecordFactory
records = RecordFactory().create_records(sys.stdin.read())
print(json.dumps([dict(zip(r._db_fields, map(str, r.get_db_tuple()))) for r in records]))`

/** GRIDNODE_TEST_APEL is the PYTHONPATH of APEL. Without it the test reads the fields itself. */
function apelRecords(xml: string): Record<string, string>[] {
  const path = process.env['GRIDNODE_TEST_APEL']
  if (path !== undefined) {
    return JSON.parse(
      execFileSync('python3', ['-c', apelReader], {
        input: xml,
        env: { ...process.env, PYTHONPATH: path },
        encoding: 'utf8',
      }),
    ) as Record<string, string>[]
  }
  assert.match(xml, 'Records xmlns:urf="http://eu-emi.eu/namespaces/2012/11/computerecord">')
  const names: Record<string, string> = { Group: 'VO', GroupAttribute: 'VOGroup' }
  return xml
    .split('<urf:UsageRecord>')
    .slice(1)
    .map((record) =>
      Object.fromEntries(
        [...record.matchAll(/<urf:(\w+)[^>]*>([^<\n]+)</g)].map(([, name = '', text = '']) => [
          names[name] ?? name,
          text.replace(/^PT(\d+)S$/, '$1').replace(/^([\d-]+)T([\d:]+)\.000Z$/, '$1 $2'),
        ]),
      ),
    )
}

t('records for APEL have its mandatory fields, and distinct ids', () => {
  const [guest] = apelRecords(usageRecords([usage], 'apel'))
  assert.equal(guest, {
    ...guest,
    Site: 'b.example',
    SubmitHost: 'a.example',
    VO: 'a.example',
    LocalJobId: '3db7c01a22e9.abababababababab',
    WallDuration: '3',
    CpuDuration: '12',
    Processors: '4',
    StartTime: '2026-03-09 23:59:57',
    EndTime: '2026-03-10 00:00:00',
  })
  const own = apelRecords(jobRecords([fit, { ...fit, name: '</urf:UsageRecord>' }], now, 'apel'))
  const owner = ['ada@a.example', 'physics', 'night']
  assert.equal(
    own.map((one) => [one['GlobalUserName'], one['VOGroup'], one['Queue']]),
    [owner, owner],
  )
  assert.equal(new Set(own.map((one) => one['LocalJobId'])).size, 2)
})
