// Runs proxies with faults, and tests that the checks detect bugs that are injected into the step.

import { join } from 'node:path'
import type { proxyStep } from '../../../../protocol/agent/proxy.ts'
import { assert, suite } from '../../../harness.ts'
import { openBundler, type Bundler } from '../../mutants/bundle.ts'
import { runProxies } from './proxies.ts'

const t = suite('proxies in the simulator')
const file = 'protocol/agent/proxy.ts'
const seeds = 100
const seedsPerBugMax = 3_000
let bundler: Bundler

t.before(async ({ after, tmp }) => {
  bundler = await openBundler(tmp(), join(import.meta.dirname, '../../../..', file))
  after(() => bundler.close())
})

t('[FORWARD-8] each job ends with the outcome of one run, or stays held without a run', () => {
  const all = Array.from({ length: seeds }, (_, at) => runProxies(at + 1).outcomes)
  const faults = ['controller crash', 'agent crash', 'proxy crash', 'requeue', 'hold']
  const ends = ['exited with 0', 'exited with 7', 'timeout', 'cancelled', 'held', 'ran at home']
  assert.equal(
    [...faults, ...ends].filter((name) => !all.some((outcomes) => name in outcomes)),
    [],
  )
})

t('[FORWARD-8] a requeue during the pass that delivers the outcome may cause another run', () => {
  assert.ok('requeue' in runProxies(70_177_379).outcomes)
})

t(
  '[FORWARD-8] a delivered run is not repeated after a crash has undone the start of its proxy',
  () => {
    // The controller stays down for longer than a proxy may take to start, or another proxy crashes.
    for (const seed of [900_698, 905_024, 1_006_220])
      assert.ok('controller crash' in runProxies(seed).outcomes)
  },
)

t('[FORWARD-8] a run continues if its job is requeued again after a crash has undone that', () => {
  assert.ok('requeue' in runProxies(5_206_531).outcomes)
})

t('[FORWARD-6] a job whose return fails or is interrupted does not reach its time limit', () => {
  assert.ok('daemon outage' in runProxies(1_006_262).outcomes)
  assert.ok('agent crash' in runProxies(422_598_393).outcomes)
})

/** A rare bug has a seed that detects it. After a change to the simulator, one of the next does. */
const bugs: Record<string, readonly [find: string, replace: string, seed?: number]> = {
  'delivers before the copy-back': ['isEnded && seen.isCopiedBack)', 'isEnded)'],
  'does not store a delivery': ['store(turn, { deliveredEpochMs: now })', 'store(turn, {})'],
  'reports a failure as a success': ["task.state === 'done' && run", 'run'],
  'leaves the output empty': ["if (emptied) return { kind: 'restoreOutput', emptied }", ''],
  'does not extend the time limit': ['minutes === undefined || isLowered', 'true'],
  'does not lower the time limit': ["task.reason === 'walltime'", 'false'],
  'never reattaches': ['stored?.digest === digest', 'false'],
  'ignores a lost end': ['return laterMs > 0 && laterMs < hourMs', 'return false'],
  'ignores a lost start': ['return !isStartLost && ', 'return ', 772],
  'forgets an end before it is saved': ['const saveMsMax = 20_000', 'const saveMsMax = 0'],
  'does not repeat a lost requeue': ['const next = isLost ?', 'const next = false ?'],
  'ends a requeued proxy with a code': ["once(turn, { kind: 'kill' })", 'endProxy(turn)'],
  'takes a requeue for an end': [' && job.restarts === storedOf(turn).restarts', ''],
  'does not cancel the run of an ended job': ['once(turn, cancel, {', 'once(turn, {'],
  'keeps the run of a held job': ["'pending' ? seen.hasGrant", "'pending' ? true"],
  'returns a job before its files are removed': ['!mayHaveStarted || seen.isCopiedBack', 'true'],
  'takes an unknown run for one that has not started': [' || seen.run === undefined', '', 120],
  'ignores that the daemon has returned the job': [
    'if (returning) return beginReturn',
    'if (false) return beginReturn',
  ],
  'waits for a copy without a deadline': ["waitedMs(turn, 'copy') < copyMsMax", 'true'],
  'lets the proxy return a job that has left': [
    'stored.job !== undefined && !proxy.claimant',
    'false',
    228,
  ],
}

for (const [at, [says, [find, replace, first = 1]]] of Object.entries(bugs).entries()) {
  t(`the checks detect a step that ${says}`, async () => {
    // The step's own assertions would detect some of these first.
    const unasserted = { file, find: 'assertInvariants(turn, before.stored)', replace: '' }
    const edits = [{ file, find, replace }, unasserted]
    const path = await bundler.bundle({ name: `bug-${at}`, says, edits })
    const { proxyStep: step } = (await import(path)) as { proxyStep: typeof proxyStep }
    assert.throws(() => {
      for (let seed = first; seed < first + seedsPerBugMax; seed++) runProxies(seed, { step })
    }, /job \d+: (law \d|FORWARD-\d+): /)
  })
}
