// Tests that each health check detects its fault, and that a healthy site has no findings.

import { poolCounts } from '../../../node/monitoring/account-findings.ts'
import { checkAgents, noteAgent } from '../../../node/monitoring/agent-contacts.ts'
import type { HealthFacts } from '../../../node/monitoring/health-facts.ts'
import { healthOf } from '../../../node/monitoring/health.ts'
import { gatewayFindings } from '../../../node/scheduler/federation/findings.ts'
import { podFindings } from '../../../node/scheduler/kubernetes/checks/cluster-watch.ts'
import { parseAllNodeRows } from '../../../node/scheduler/slurm/capacity.ts'
import { proxyFindings } from '../../../node/scheduler/slurm/proxy-findings.ts'
import { healthChecks, type HealthCheck } from '../../../protocol/api/health.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import type { DataCapacity } from '../../../protocol/rules/market/site-data.ts'
import { assert, suite } from '../../harness.ts'
import {
  capacity,
  carry,
  federation,
  dispatch,
  pass,
  submitJob,
  view,
  type Site,
  type World,
} from '../../protocol/machine/pair.ts'
import { jobWith } from '../../sim/actors/users.ts'

const t = suite('site health checks')

const hourMs = 3_600_000
const gibibyte = 2 ** 30

interface Scene {
  readonly world: World
  readonly home: Site
  readonly host: Site
}

function scene(): Scene {
  const [world, home, host] = federation(3)
  pass(world, 30_000)
  return { world, home: home!, host: host! }
}

function factsOf({ world, home }: Scene, change: Partial<HealthFacts> = {}): HealthFacts {
  return {
    tables: home.tables,
    self: home.self,
    now: world.nowMs,
    startedEpochMs: world.nowMs - hourMs,
    schedulerSilent: undefined,
    diskBytesFree: 9 * gibibyte,
    spool: { bytes: 0, bytesMax: gibibyte },
    commitSeconds: 0.01,
    rootKeyEpochMs: undefined,
    restartKeys: [],
    ...change,
  }
}

/** Makes the newest offer of each other site appear to have arrived `byMs` after it was issued. */
function lateOffers({ home }: Scene, byMs: number, sites = 2): void {
  const others = [...view(home).entries('offers')].filter(([site]) => site !== home.name)
  for (const [site, kept] of others.slice(0, sites)) {
    home.tables.get('offers')!.set(site, { ...kept, receivedEpochMs: kept.offer.at + byMs })
  }
}

function accountsWith(change: object): HealthFacts['self']['accounts'] {
  return { map: [], ...change } as unknown as HealthFacts['self']['accounts']
}

const unknownUser = { key: 'user', name: 'rooot', text: 'user rooot is not known at this site' }

const proof = {
  epoch: 1,
  proof: 'fork',
  doc: 'ab',
  document: '',
  what: 'it lied',
  from: '',
  sid: '',
}

/**
 * Injects each fault at the home. The return value overrides the facts that the machine reports.
 */
const wrongs: Readonly<Record<HealthCheck, (scene: Scene) => Partial<HealthFacts> | void>> = {
  quarantine({ home, host, world }) {
    const record = { peer: host.name, detail: 'number 9', epochMs: world.nowMs }
    home.tables.set('quarantine', new Map([['own', record]]))
  },
  evidence_own({ home, world }) {
    const kept = { ...proof, accused: home.name, epochMs: world.nowMs }
    home.tables.set('evidence', new Map([[`${home.name}/1`, kept]]))
  },
  scheduler: ({ world }) => ({
    schedulerSilent: { sinceEpochMs: world.nowMs - 60_000, words: 'no response' },
  }),
  in_place: () => ({ lacksInPlace: true }),
  probe({ home, world }) {
    const problem = { check: 'gpus', result: 'problem', text: 'sees none', todo: 'fix it' } as const
    const job = { name: 'route 1', request: '1 GPU', state: 'failed', checks: [problem] } as const
    return { probe: { site: home.name, startedEpochMs: world.nowMs, state: 'failed', jobs: [job] } }
  },
  disk: () => ({ diskBytesFree: gibibyte - 1 }),
  database: () => ({ commitSeconds: 11 }),
  damage: () => ({ damage: [{ table: 'ledgerEntries', key: '000000000007' }] }),
  submissions({ home, world }) {
    const record = {
      times: 3,
      sinceEpochMs: world.nowMs,
      words: 'refused: no such account',
      tasksMax: 1,
      restUntilEpochMs: world.nowMs + hourMs,
      fewUntilEpochMs: 0,
    }
    home.tables.set('submitRefusals', new Map([['own', record]]))
  },
  federation({ world: { nowMs } }) {
    const outage = { sinceEpochMs: nowMs, words: 'cannot use b.example: timed out' }
    const driverFindings = gatewayFindings(undefined, { outage, charged: () => 0n }, nowMs)
    return { schedulerSilent: outage, driverFindings }
  },
  federation_costs({ world: { nowMs } }) {
    const token = { budget: 9n, spent: 1n, held: 0n, untilEpochMs: nowMs + 1_000 * hourMs }
    const account = { name: 'u@b', federation: 'b', ...token }
    const site = { outage: undefined, charged: () => 0n }
    return { driverFindings: gatewayFindings(account, site, nowMs) }
  },
  partitions({ home }) {
    const reasons = ['no node in Slurm partition long is available: n2 is drained']
    home.tables.get('capacity')!.set('own', { ...view(home).get('capacity', 'own'), reasons })
    return { self: { ...home.self, scheduler: 'slurm' } }
  },
  leases({ home, host }) {
    const tranche = { host: host.name, hold: '', trouble: '', state: { kind: 'lapsed' } }
    home.tables.set('homeTranches', new Map([['ab', tranche]]))
  },
  task_failures({ world, home }) {
    const fault = { owner: 'ada@b.example', detail: 'bwrap', untilEpochMs: world.nowMs + 1 }
    home.tables.set('localFaults', new Map([['n1', { owners: [fault] }]]))
  },
  failing_hosts({ world: { nowMs }, home, host }) {
    const findings = [{ user: 'a', epochMs: nowMs, untilEpochMs: nowMs + 1, detail: 'exit code 1' }]
    const failures = { findings, periods: [], workedEpochMs: 0, suspendedUntilEpochMs: 0 }
    const record = { kept: 0, missed: 0, epochMs: nowMs, failures }
    home.tables.set('startRecords', new Map([[host.name, record]]))
  },
  agents({ world: { nowMs }, home }) {
    const native = { ready: [], away: [[0, 0]], commands: [] }
    const job = { user: 'ada', native, state: { kind: 'open' }, submittedEpochMs: 0 }
    home.tables.set('jobs', new Map([['a', job]]))
    return { startedEpochMs: nowMs - hourMs }
  },
  clock_step: ({ world }) => ({
    clockStep: { byMs: 7_200_000, sinceEpochMs: world.nowMs, isProvisional: false },
  }),
  future_dates({ home, host, world }) {
    const [directions, key] = [home.tables.get('ledgerDirections')!, `${home.name}>${host.name}`]
    directions.set(key, { ...directions.get(key)!, at: 2 * world.nowMs })
  },
  config_names: () => ({ unknownNames: [{ ...unknownUser, verdict: 'misspelled' }] }),
  pending_names: () => ({ unknownNames: [{ ...unknownUser, verdict: 'unchecked' }] }),
  job_accounts: () => ({ accountErrors: ['there is no account grid1 here'] }),
  checksums: () => ({ corruptChunks: 2 }),
  log: () => ({ logOutage: { lines: 3, cause: 'ENOSPC' } }),
  two_copies: ({ host }) => ({ runsTwice: (site) => site === host.name }),
  account_pool: () => ({ poolFaults: [{ text: 'cannot clean pool account g1', todo: 'fix it' }] }),
  stray_jobs: ({ world: { nowMs: epochMs }, host }) => ({
    strayJobs: [
      { localId: '6', account: 'g1', home: host.name, user: 'bob', epochMs, state: 'ended' },
    ],
  }),
  kubernetes: () => ({
    driverFindings: podFindings({ kind: 'passed', arch: 'aarch64', missing: [] }, 'x86_64'),
  }),
  overflow_nodes: () => withProxyNode('idle*', 'JobRequeue = 1'),
  overflow_settings: () => withProxyNode('reserved', 'JobRequeue = 0'),
  test_pod: () => ({
    driverFindings: podFindings(
      { kind: 'passed', arch: 'x86_64', missing: ['/bin/bash'] },
      'x86_64',
    ),
  }),
  data: ({ world, home }) =>
    observeData(world, home, { problems: ['data set genomes is not offered'] }),
  images: ({ world, home }) =>
    observeData(world, home, { imageNote: 'images require umoci in PATH' }),
  preemption: () => ({
    preemptionFault: { text: 'the GraceTime of partition spare is 0s', todo: 'set GraceTime' },
  }),
  isolation: () => ({ exposure: { text: 'tasks can read the keys', todo: 'set accounts.map' } }),
  sandbox: () => ({ sandboxFault: 'bwrap ended with 1: bwrap: No permissions' }),
  bidder({ home, host, world }) {
    const call = {
      epochMs: world.nowMs,
      times: 1,
      home: host.name,
      tasks: 1,
      cores: 1,
      memoryMib: 1,
      gpus: 0,
      walltimeSeconds: 60,
      by: 'nobody',
      trouble: 'it ended with 3',
      outcome: { kind: 'lost' },
    }
    const before = { ...call, epochMs: world.nowMs - 1, by: 'program' }
    home.tables.set(
      'answeredCalls',
      new Map([
        ['1', call],
        ['2', before],
      ]),
    )
  },
  allocation_conflict: () => ({ allocationConflict: '[project.optics] conflicts' }),
  config_file: () => ({ configError: 'line 3: colour: unknown key' }),
  permissions: () => ({ accessFixes: ['chmod g+x /srv'] }),
  unreachable({ home, host, world }) {
    home.tables.get('links')!.delete(host.name)
    const stored = view(home).get('offers', host.name)!
    const offer = { ...stored.offer, at: world.nowMs }
    home.tables.get('offers')!.set(host.name, { ...stored, offer, isSecondhand: true })
    return { unlinkedMs: () => 20_000 }
  },
  governance: ({ home, host }) => void home.tables.set('dissenters', new Map([[host.name, 1]])),
  motions({ world, home, host }) {
    const asked = {
      verb: 'propose',
      change: { governors: [home.name, host.name] },
      recover: true,
    } as const
    dispatch(world, host, { kind: 'operatorRequested', request: 'r', asked })
    carry(world)
  },
  outdated_site({ home, host }) {
    home.tables.set('otherProtocols', new Map([[host.name, { protocol: 1_000, version: '9.0.0' }]]))
  },
  outdated_hosts({ home, host }) {
    home.tables.set('otherProtocols', new Map([[host.name, { protocol: 1 }]]))
  },
  unrecorded_hosts(at) {
    return { self: { ...at.home.self, accounts: accountsWith({ inPlace: true }) } }
  },
  new_members({ home, host }) {
    home.tables.set('arrivals', new Map([[host.name, { state: 'new', sinceEpochMs: 1 }]]))
  },
  unapproved_members({ home, host }) {
    home.tables.set('arrivals', new Map([[host.name, { state: 'unapproved', sinceEpochMs: 1 }]]))
  },
  peer_down({ home, host }) {
    home.tables.get('links')!.delete(host.name)
    return { unlinkedMs: () => 5 * 60_000 }
  },
  credit_requests({ home, host, world }) {
    const reference = `credit request, hold ${'a'.repeat(64)}, 5 microcredits: slow`
    const offer = { kind: 'settle', from: host.name, to: home.name, amount: 0n, reference }
    home.tables.set('ledgerProposals', new Map([['1', { ...offer, atEpochMs: world.nowMs }]]))
  },
  credit_notes({ home, host, world }) {
    const outcome = { host: host.name, hold: 'a', amount: 0n, text: 'no', epochMs: world.nowMs }
    home.tables.set('creditOutcomes', new Map([['own', [outcome]]]))
  },
  overdue({ home, host }) {
    const [creditor, debtor] = [home.name, host.name]
    const account = { creditor, debtor, held: 0n, asked: 0n, claimed: 0n, posted: 5n, settled: 0n }
    home.tables.set('ledgerAccounts', new Map([[`${creditor}>${debtor}`, account]]))
    const month = { month: '1971-01', home: debtor, site: creditor, amount: 5n }
    home.tables.set('usageMonths', new Map([['1', month]]))
  },
  backup: ({ world }) => ({
    backup: { lastEpochMs: world.nowMs - 2 * hourMs, siteCreatedEpochMs: 0, ageSecondsMax: 3_600 },
  }),
  alone: ({ home }) => void home.tables.delete('links'),
  clock: (at) => lateOffers(at, -90_000),
  spool: () => ({ spool: { bytes: 0.95 * gibibyte, bytesMax: gibibyte } }),
  credit_received: ({ home, host }) => owe(home, host.name, home.name),
  credit_given: ({ home, host }) => owe(home, home.name, host.name),
  claims({ home, host, world }) {
    const record = {
      kind: 'settle',
      from: host.name,
      to: home.name,
      amount: 5n,
      debtor: host.name,
      reference: 'transfer 7',
      atEpochMs: world.nowMs - 8 * 24 * hourMs,
    }
    home.tables.set('ledgerProposals', new Map([['ab'.repeat(32), record]]))
  },
  peer({ home, host, world }) {
    const record = { detail: 'its statement was refused: gap', epochMs: world.nowMs }
    home.tables.set('troubles', new Map([[host.name, record]]))
  },
  address({ home, host }) {
    home.tables.set('addresses', new Map([['own', ['/ip4/127.0.0.1/tcp/7700']]]))
    const member = view(home).get('members', host.name)!
    home.tables.get('members')!.set(host.name, { ...member, addresses: ['/dns/b.example/tcp/1'] })
  },
  witnesses({ home }) {
    const record = { witnesses: ['gone.example'], quorum: 1 }
    home.tables.set('ledgerPolicy', new Map([['federation', record]]))
  },
  evidence({ home, host, world }) {
    const kept = { ...proof, accused: host.name, epochMs: world.nowMs }
    home.tables.set('evidence', new Map([[`${host.name}/1`, kept]]))
    home.tables.set('ledgerFrozen', new Map([[host.name, { epochMs: world.nowMs }]]))
  },
  results({ home, host, world }) {
    const endedEpochMs = world.nowMs - home.self.keepResultsSeconds * 600
    const record = { home: host.name, phase: 'settling', endedEpochMs }
    home.tables.set('hostTranches', new Map([['ab', record]]))
  },
  standby: () => ({ standby: { unseenMs: 120_000, lastMachine: 'head2' } }),
  root_key: ({ world }) => ({ rootKeyEpochMs: world.nowMs - 25 * hourMs }),
  drained({ home }) {
    dispatch({ nowMs: 1, sites: new Map() }, home, {
      kind: 'drainRequested',
      request: 'r',
      drain: true,
      reason: 'new disks',
    })
  },
  snapshot({ home }) {
    const pending = { size: 1, attempts: 1, requests: [], heard: [] }
    home.tables.set('pendingSnapshot', new Map([['own', pending]]))
  },
  config: () => ({ restartKeys: ['network.listen'] }),
}

/** Makes the debtor owe nine tenths of its credit limit. */
function owe(site: Site, creditor: string, debtor: string): void {
  const limit = view(site).get('ledgerCredits', `${creditor}>${debtor}`)!.limit
  const account = {
    creditor,
    debtor,
    held: microcredits((limit * 9n) / 10n),
    asked: 0n,
    claimed: 0n,
    posted: 0n,
    settled: 0n,
  }
  const accounts = site.tables.get('ledgerAccounts') ?? new Map<string, unknown>()
  site.tables.set('ledgerAccounts', accounts.set(`${creditor}>${debtor}`, account))
}

function withProxyNode(state: string, config: string) {
  const rows = Object.entries({ grid: 'down', 'grid-proxy': 'up' }).flatMap(([name, available]) =>
    parseAllNodeRows(
      `grid1|${name}|${state}|0/4/0/4|9|0|infinite|||${available}||gridnode-proxy|`,
    )!,
  )
  return { driverFindings: proxyFindings(rows, { config, partitions: [] }) }
}

t('a healthy site reports no problems', () => {
  const { state, findings, peersUp, peersKnown, holding } = healthOf(factsOf(scene()))
  assert.equal(holding, Object.keys(healthChecks))
  assert.equal([state, findings, peersUp, peersKnown], ['ok', [], 2, 2])
})

for (const [check, severity] of Object.entries(healthChecks)) {
  t(`the ${check} check detects its fault and suggests a remedy`, () => {
    const at = scene()
    const change = wrongs[check as HealthCheck](at) ?? {}
    const { state, findings } = healthOf(factsOf(at, change))
    const [found, ...more] = findings
    assert.equal([found?.check, found?.severity, more], [check, severity, []])
    assert.ok(found!.todo.length > 5 && found!.count > 0 && found!.text.length > 20, found!.text)
    assert.equal(state, severity === 'info' ? 'ok' : severity)
  })
}

t('a missing agent is reported only after five minutes without contact', () => {
  const at = scene()
  const facts = factsOf(at, wrongs.agents(at) ?? {})
  noteAgent(facts.tables, 'ada', facts.now)
  noteAgent(facts.tables, 'bob', facts.now + 240_000)
  assert.equal(checkAgents({ ...facts, now: facts.now + 240_000 }), undefined)
  assert.match(checkAgents({ ...facts, now: facts.now + 300_000 })!.text, ': ada')
  assert.equal(checkAgents({ ...facts, tables: at.host.tables }), undefined)
})

t('a host reports the work that it lost with a lease for one day', () => {
  const at = scene()
  const lossAt = (epochMs: number): string[] => {
    const loss = { tasks: 2, coreSeconds: 60, site: 'a.example', reason: 'replaced', epochMs }
    at.home.tables.set('guestLosses', new Map([['own', [loss]]]))
    return healthOf(factsOf(at)).findings.map(({ text }) => text)
  }
  assert.match(lossAt(at.world.nowMs).join(), 'discarded 2 runs with 1m of core time for a.example')
  assert.equal(lossAt(at.world.nowMs - 24 * hourMs), [])
})

t('idle accounts exhaust the pool while accounts.reassign_after holds them', () => {
  const at = scene()
  const holder = { home: at.host.name, user: 'bob' }
  const assignment = { holder, usedEpochMs: at.world.nowMs - hourMs, isClean: true }
  at.home.tables.set('poolAccounts', new Map([['g1', assignment]]))
  const factsWith = (pool: string[], reassignAfterSeconds: number): HealthFacts => {
    const map = [{ home: '*', user: '*', project: '*', account: 'pool' }]
    const accounts = { map, pool, export: [], reassignAfterSeconds }
    return factsOf(at, { self: { ...at.home.self, accounts } })
  }
  assert.match(healthOf(factsWith(['g1'], 7_200)).findings[0]!.text, 'further users must wait')
  assert.match(healthOf(factsWith(['g1', 'g2'], 7_200)).findings[0]!.text, 'further guests')
  assert.equal(poolCounts(factsWith(['g1', 'g2'], 7_200)), { used: 0, held: 1, free: 1 })
  assert.equal(healthOf(factsWith(['g1'], 3_600)).findings, [])
})

t('a clock skew warning names the one peer that differs, or states that most peers differ', () => {
  const [one, most] = [scene(), scene()]
  lateOffers(one, -90_000, 1)
  lateOffers(most, -90_000)
  assert.match(
    healthOf(factsOf(one)).findings[0]!.text,
    /^this machine's clock is 1m30s behind that of s/,
  )
  assert.match(
    healthOf(factsOf(most)).findings[0]!.text,
    "this machine's clock is 1m30s behind most",
  )
})

t('a job that has waited a minute for a host site is not reported as a problem', () => {
  const at = scene()
  submitJob(at.world, at.home, jobWith({ place: 'remote', inputs: '', inputs_bytes: 0 }))
  pass(at.world, 60_000)
  assert.equal(healthOf(factsOf(at)).findings, [])
})

t(
  'a host that bills more tasks than it reported is flagged, with advice to inspect the ledger',
  () => {
    const at = scene()
    const trouble = 'it claims 2 tasks, but has reported 1 task'
    const tranche = { host: at.host.name, hold: '', trouble, state: { kind: 'live' } }
    at.home.tables.set('homeTranches', new Map([['ab', tranche]]))
    const [found] = healthOf(factsOf(at)).findings
    assert.equal(
      [found?.check, found?.text, found?.todo],
      [
        'peer',
        `${at.host.name}: it claims 2 tasks, but has reported 1 task`,
        'gridnode billing ledger open',
      ],
    )
  },
)

t(
  'a peer is not reported if it is down for under five minutes or has a credit limit of zero',
  () => {
    const at = scene()
    at.home.tables.get('links')!.delete(at.host.name)
    assert.equal(healthOf(factsOf(at, { unlinkedMs: () => 299_000 })).findings, [])
    const key = `${at.home.name}>${at.host.name}`
    const credit = view(at.home).get('ledgerCredits', key)!
    at.home.tables.get('ledgerCredits')!.set(key, { ...credit, limit: 0n })
    assert.equal(healthOf(factsOf(at, { unlinkedMs: () => hourMs })).findings, [])
  },
)

t('a personal site needs only its reserve of disk space, and cached data counts as free', () => {
  const at = scene()
  const personal = { ...at.home.self, accounts: accountsWith({ ownSites: [at.host.name] }) }
  const stateAt = (self: HealthFacts['self'], freeMib: number, unusedMib = 0): string => {
    const diskReserve = { reserveBytes: 256 * 2 ** 20, unusedBytes: unusedMib * 2 ** 20 }
    return healthOf(factsOf(at, { self, diskBytesFree: freeMib * 2 ** 20, diskReserve })).state
  }
  assert.equal(
    [880, 256, 255].map((freeMib) => stateAt(personal, freeMib)),
    ['ok', 'ok', 'critical'],
  )
  assert.equal(
    [
      stateAt(at.home.self, 880),
      stateAt(at.home.self, 255, 900),
      stateAt(at.home.self, 100, 5_000),
    ],
    ['critical', 'ok', 'critical'],
  )
})

t('a tunnel or proxy error is reported as an unreachable peer, with the error message', () => {
  const at = scene()
  at.home.tables.get('links')!.delete(at.host.name)
  for (const code of ['no_tunnel', 'proxy'] as const) {
    const routeTo = () => ({ failure: { code, message: `the ${code} error` } })
    const [finding] = healthOf(factsOf(at, { unlinkedMs: () => 20_000, routeTo })).findings
    assert.equal(finding?.check, 'unreachable')
    assert.match(finding!.text, `the ${code} error`)
  }
})

t(
  'a missing backup is reported only if the site has peers and is older than the maximum backup age',
  () => {
    const checksOf = (at: Scene, ageMs: number): string[] =>
      healthOf(
        factsOf(at, {
          backup: {
            lastEpochMs: undefined,
            siteCreatedEpochMs: at.world.nowMs - ageMs,
            ageSecondsMax: 3_600,
          },
        }),
      ).findings.map(({ check }) => check)
    assert.equal([checksOf(scene(), hourMs), checksOf(scene(), 2 * hourMs)], [[], ['backup']])
    const [world, home] = federation(1)
    assert.equal(checksOf({ world, home: home!, host: home! }, 2 * hourMs), [])
  },
)

function observeData(world: World, site: Site, change: Partial<DataCapacity>): undefined {
  const data = { cacheBytesMax: 1, images: 'none', missingDatasets: [], ...change } as const
  dispatch(world, site, { kind: 'capacityObserved', capacity: capacity({ data }) })
}

t(
  '[RENT-7] a failure to create scheduler reservations appears as a warning under the submissions check',
  () => {
    const reservationFault = { text: 'rentals fail', todo: 'grant the right', sinceEpochMs: 1 }
    const driverFindings = { submissions: reservationFault }
    assert.equal(healthOf(factsOf(scene(), { driverFindings })).findings, [
      { check: 'submissions', severity: 'warning', count: 1, ...reservationFault },
    ])
  },
)

t('an excluded member causes a warning only until the governors have decided on it', () => {
  const at = scene()
  const { world, home, host } = at
  const site = 'child.example'
  home.tables.get('ledgerAdmissions')!.set(site, { site, sponsor: host.name })
  home.tables.set('arrivals', new Map([[site, { state: 'excluded', sinceEpochMs: 1 }]]))
  const found = () => healthOf(factsOf(at)).findings.map(({ severity, todo }) => [severity, todo])
  const retire = `gridnode sites federation retire ${site}`
  assert.equal(found(), [['warning', retire]])
  const asked = { verb: 'propose', change: { expel: host.name }, recover: false } as const
  dispatch(world, home, { kind: 'operatorRequested', request: 'r', asked })
  assert.equal(found(), [['info', retire]])
})

t('blocking a member that waits for approval ends the warning', () => {
  const at = scene()
  const { world, home, host } = at
  home.tables.set('arrivals', new Map([[host.name, { state: 'unapproved', sinceEpochMs: 1 }]]))
  const warns = () =>
    healthOf(factsOf(at)).findings.some(({ check }) => check === 'unapproved_members')
  assert.ok(warns())
  const asked = { verb: 'block', site: host.name, reason: 'no agreement' } as const
  dispatch(world, home, { kind: 'operatorRequested', request: 'r', asked })
  assert.ok(!warns())
})
