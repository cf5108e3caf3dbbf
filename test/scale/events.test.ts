// Runs a job's life cycle and every kind of event at a home and a host with N and with 10 N other
// jobs, and compares the records in memory and the records read. A new scan of jobs fails here.

import { microcredits } from '../../protocol/base/units.ts'
import { step } from '../../protocol/machine/step.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { assert, suite } from '../harness.ts'
import * as pair from '../protocol/machine/pair.ts'
import { jobWith } from '../sim/actors/users.ts'
import { grown, readsOf } from './count-reads.ts'
import { sampleEvents } from './sample-events.ts'

const t = suite('scalability of event handling')
const few = 30
const added = 9 * few

function scene() {
  const resident = {
    finishedJobsResident: 4,
    ledgerResident: 4,
    jobsOpenMax: 10_000,
    credit: { defaultLimit: microcredits(10n ** 12n), limits: new Map() },
  }
  const [world, home, host] = pair.federation(2, [resident, resident]) as [
    pair.World,
    pair.Site,
    pair.Site,
  ]
  let number = 0
  const nonce = (): string => (++number).toString(16).padStart(32, '0')
  const submit = (change: Partial<JobDocument> = {}) => {
    const job = jobWith({ sites: [host.name], nonce: nonce(), ...change })
    pair.submitJob(world, home, job)
    return job.id
  }
  const ask = (job: string, verb: string): void => {
    const asked = { verb, job, nonce: nonce() }
    pair.dispatch(world, home, { kind: 'verbRequested', request: 'r', job, asked } as never)
    pair.carry(world)
  }
  const finish = (): void => {
    pair.runOpen(world, host)
    pair.takeAll(world, home)
    for (const { id } of pair.hostTranches(host)) {
      pair.dispatch(world, host, { kind: 'trancheRemoved', tranche: id })
    }
    pair.dispatch(world, host, { kind: 'capacityObserved', capacity: pair.capacity() })
    pair.pass(world, 2_000)
    host.effects.length = 0
    // This rig sends no receipts.
    for (const site of [home, host]) site.tables.delete('receiptsWanted')
  }
  /** Tries every event at both sites in each stage of a job, and discards its writes. */
  const measureEvents = async (reads: Map<string, number>): Promise<void> => {
    const signed = jobWith({ sites: [host.name], nonce: nonce() })
    pair.dispatch(world, home, { kind: 'jobSubmitted', request: 'r', job: signed })
    const [call] = home.out.flatMap(({ message }) =>
      message.kind === 'announce' ? message.note : [],
    )
    pair.carry(world)
    const tranche = pair.hostTranches(host).find(({ open }) => open > 0)!
    const subject = { at: world.nowMs, job: signed.id, tranche, call: call! }
    const samples = [host, home].map((peer) => sampleEvents({ ...subject, peer }))
    const apply =
      (site: 0 | 1, ...names: string[]) =>
      () => {
        for (const name of names)
          pair.dispatch(world, site ? host : home, samples[site]!.get(name)!)
        pair.carry(world)
      }
    const stages = {
      staging: apply(0, 'keyProven', 'tokenAdded'),
      staged: apply(1, 'trancheStaged'),
      running: apply(1, 'trancheSubmitted', 'tasksObserved'),
      collected: () => pair.runOpen(world, host),
    }
    for (const [stage, enter] of Object.entries(stages)) {
      enter()
      for (const [at, { self, tables }] of [home, host].entries()) {
        for (const [name, event] of samples[at]!) {
          const count = await readsOf([tables], () => step(self, tables, event))
          reads.set(`${name} at ${self.site}, ${stage}`, count)
        }
      }
    }
    finish()
  }
  /** Returns the records that each phase reads, after a first run has built the indexes. */
  const measure = async (): Promise<Map<string, number>> => {
    let [job, second] = ['', '']
    const phases = {
      submission: () => (job = submit()),
      dependency: () =>
        (second = submit({ after: [{ kind: 'afterok', job, delay_seconds: 0 }] as never })),
      hold: () => ask(second, 'hold'),
      completion: finish,
      cancellation: () => ask(second, 'cancel'),
      purge: () => ask(job, 'purge'),
      reconnection() {
        pair.dispatch(world, home, { kind: 'peerWentDown', site: host.name })
        pair.dispatch(world, host, { kind: 'peerWentDown', site: home.name })
        pair.meet(world, home, host)
      },
      'an idle minute': () => pair.pass(world, 60_000),
    }
    const reads = new Map<string, number>()
    for (const _ of ['build', 'measure']) {
      for (const [name, work] of Object.entries(phases)) {
        reads.set(name, await readsOf([home.tables, host.tables], work))
      }
    }
    for (const _ of ['build', 'measure']) await measureEvents(reads)
    return reads
  }
  return { world, home, host, submit, finish, measure }
}

t(
  'memory use and records read per event do not grow with the number of finished jobs',
  async () => {
    const { world, home, host, submit, finish, measure } = scene()
    const [sizes, reads] = [[], []] as Map<string, number>[][] as [
      Map<string, number>[],
      Map<string, number>[],
    ]
    for (const jobs of [few, added]) {
      for (let left = jobs; left > 0; left--) {
        submit()
        finish()
      }
      world.nowMs += 3_600_000
      pair.pass(world, 120_000)
      for (const site of [home, host]) {
        pair.dispatch(world, site, { kind: 'capacityObserved', capacity: pair.capacity() })
      }
      reads.push(await measure())
      const tables = [home, host].flatMap((site) =>
        Array.from(site.tables, ([name, { size }]) => [`${site.name} ${name}`, size] as const),
      )
      // This rig has no disk for the archive, and `answeredCalls` has a fixed limit above 10 N.
      sizes.push(new Map(tables.filter(([name]) => !/ (archive|answeredCalls)$/.test(name))))
    }
    const owners = [...pair.view(home).entries('archivedOwners')]
    assert.ok(owners[0]![1].done >= few + added - 4, 'the jobs have run')
    assert.equal(grown(sizes, added), [])
    assert.equal(grown(reads, added), [])
  },
)

t(
  'only startup, a reload, a clock step and erasing a user read unrelated unfinished jobs',
  async () => {
    const { submit, measure } = scene()
    const reads: Map<string, number>[] = []
    for (const jobs of [4 * few, 4 * added]) {
      for (let left = jobs; left > 0; left--) {
        submit({ user: 'bob', hold: 1 })
        submit({ user: 'bob', cores: 1_000 })
      }
      reads.push(await measure())
    }
    const scanning = grown(reads, 4 * added).map((line) => line.split(' at ')[0])
    assert.equal([...new Set(scanning)], ['started', 'configured', 'clockAdvanced', 'userErased'])
  },
)
