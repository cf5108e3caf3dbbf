// Runs proxies with faults, and tests that the checks detect bugs that are injected into the step.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { proxyStep } from '../../../../protocol/agent/proxy.ts'
import { assert, suite } from '../../../harness.ts'
import { openBundler, type Bundler } from '../../mutants/bundle.ts'
import { runProxies } from './proxies.ts'

const t = suite('proxies in the simulator')
const file = 'protocol/agent/proxy.ts'
const files = [file, 'protocol/agent/proxy-outcome.ts', 'protocol/agent/proxy-turn.ts']
const root = join(import.meta.dirname, '../../../..')
const seeds = 100
const seedsPerBugMax = 3_000
let bundler: Bundler

t.before(async ({ after, tmp }) => {
  bundler = await openBundler(tmp(), join(root, file))
  after(() => bundler.close())
})

t('[FORWARD-8] each job ends with the outcome of one run, or stays held without a run', () => {
  const all = Array.from({ length: seeds }, (_, at) => runProxies(at + 1).outcomes)
  const faults = ['controller crash', 'agent crash', 'proxy crash', 'requeue', 'hold']
  const losses = ['lost job', 'lost record', 'lost proxy record', 'exited with 79']
  const ends = ['exited with 0', 'exited with 7', 'timeout', 'cancelled', 'held', 'ran at home']
  assert.equal(
    [...faults, ...losses, ...ends].filter((name) => !all.some((outcomes) => name in outcomes)),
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
  'does not store a delivery': ['deliveredEpochMs: deliveredEpochMs ?? now, outcome', ''],
  'reports a failure as a success': ["task.state === 'done' && run", 'run'],
  'leaves the output empty': ['emptied && mayRestoreOutput(turn)', 'false'],
  'does not extend the time limit': ['minutes === undefined || isLowered', 'true'],
  'does not lower the time limit': ["task.reason === 'walltime'", 'false'],
  'never reattaches': ['stored?.digest === digest', 'false'],
  'ignores a lost end': ['return laterMs > 0 && laterMs < hourMs', 'return false'],
  'ignores a lost start': ['return !isStartLost && ', 'return ', 821],
  'forgets an end before it is saved': ['const saveMsMax = 20_000', 'const saveMsMax = 0'],
  'does not repeat a lost requeue': ['const next = isLost ?', 'const next = false ?'],
  'ends a requeued proxy with a code': ["once(turn, { kind: 'kill' })", 'endProxy(turn)'],
  'takes a requeue for an end': [' && job.restarts === storedOf(turn).restarts', ''],
  'does not cancel the run of an ended job': ['once(turn, cancel, {', 'once(turn, {'],
  'keeps the run of a held job': [
    'seen.hasGrant : job.isOnProxyNodes',
    'true : job.isOnProxyNodes',
  ],
  'returns a job before its files are removed': ['!mayHaveStarted || seen.isCopiedBack', 'true'],
  'takes an unknown run for one that has not started': [' || seen.run === undefined', '', 413],
  'ignores that the daemon has returned the job': [
    'if (returning) return repeatOrFail',
    'if (false) return repeatOrFail',
  ],
  'waits for a copy without a deadline': ['< copyMsMax', '>= 0'],
  'lets the proxy return a job that has left': [
    'stored.job !== undefined && !proxy.claimant',
    'false',
    228,
  ],
  'repeats a job that must run once': ['record.hasStarted || !seen.run', 'false'],
  'takes a lost job for one that has not started': [' || !seen.run)', ')', 165],
  'repeats a lost job whose results are in place': ['turn.seen.copiedTasks === 0', 'true'],
  'forgets the outcome of a lost job': ['if (outcome) return', 'if (false) return', 2_400],
  'waits for a copy-back that has lost its record': ['if (needsRecord &&', 'if (false &&'],
  'takes a proxy without a record for a new one': [
    "!stored && proxy.claimant === 'agent'",
    'false',
  ],
}

for (const [at, [says, [find, replace, first = 1]]] of Object.entries(bugs).entries()) {
  t(`the checks detect a step that ${says}`, async () => {
    // The step's own assertions would detect some of these first.
    const unasserted = { file, find: 'assertInvariants(turn, before.stored)', replace: '' }
    const faulty = files.find((one) => readFileSync(join(root, one), 'utf8').includes(find))!
    const edits = [{ file: faulty, find, replace }, unasserted]
    const path = await bundler.bundle({ name: `bug-${at}`, says, edits })
    const { proxyStep: step } = (await import(path)) as { proxyStep: typeof proxyStep }
    assert.throws(() => {
      for (let seed = first; seed < first + seedsPerBugMax; seed++) runProxies(seed, { step })
    }, /job \d+: (law \d|FORWARD-\d+): /)
  })
}
