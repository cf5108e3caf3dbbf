// Tests what a rented machine gets from its host: its variables, the list of machines, the wait for
// that list, the warning before the end, and the choice of the published address.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { endWarnings } from '../../../node/host/rentals/end-warnings.ts'
import { asRental } from '../../../node/host/rentals/rental-submission.ts'
import type { Submission } from '../../../node/scheduler/driver.ts'
import { recordAddresses } from '../../../node/scheduler/processes/node-addresses.ts'
import {
  isAddressSetting,
  parseAddresses,
  publishedAddress,
} from '../../../node/system/published-address.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'

const t = suite('rented machines')
const complete = 'a.example 0 192.0.2.1 4\nb.example 1 192.0.2.2 4\n'
const incomplete = 'a.example 0 192.0.2.1 4\nb.example 1 - 4\n'

function submissionIn(directory: string, script: string): Submission {
  return {
    tag: '1'.repeat(16),
    jobName: 'rental',
    tasks: [{ taskIndex: 0, directory }],
    command: ['sh', '-c', script],
    environment: { PATH: process.env['PATH'] ?? '', GRIDNODE_HOME: 'a.example', now: 'kept' },
    resources: { coresPerTask: 4, memoryBytesPerTask: 0, walltimeSeconds: 3_600 },
  }
}

/** Starts a machine of a one-hour rental that began `agoSeconds` ago. */
function startMachine(ctx: Context, script: string, peers: string, agoSeconds: number) {
  const directory = ctx.tmp()
  const terms = { startEpochMs: Date.now() - agoSeconds * 1_000, walltimeSeconds: 3_600 }
  const { command, environment } = asRental(submissionIn(directory, script), terms)
  const file = environment['GRIDNODE_PEERS']!
  mkdirSync(join(directory, '.gridnode'))
  writeFileSync(file, peers)
  const child = spawn(command[0]!, command.slice(1), { env: environment, detached: true })
  ctx.after(() => void spawnSync('kill', ['-KILL', '--', `-${child.pid}`]))
  const seen = { out: '', err: '' }
  child.stdout.on('data', (bytes) => (seen.out += String(bytes)))
  child.stderr.on('data', (bytes) => (seen.err += String(bytes)))
  return { child, file, seen }
}

t(
  '[PEERS-3] the command starts once GRIDNODE_PEERS lists the addresses of all machines',
  async (ctx) => {
    const script = 'cat "$GRIDNODE_PEERS"; echo $((GRIDNODE_END - GRIDNODE_START)) $now; exit 3'
    const { child, file, seen } = startMachine(ctx, script, incomplete, 0)
    const exit = once(child, 'exit')
    await eventually(() => spawnSync('pgrep', ['-g', `${child.pid}`, '-x', 'sleep']).status === 0)
    writeFileSync(file, complete)
    assert.equal((await exit)[0], 3)
    await eventually(() => seen.out.endsWith('kept\n'))
    assert.equal(seen, { out: `${complete}3600 kept\n`, err: '' })
  },
)

t(
  '[PEERS-3] after the wait for all machines times out, the command starts with a warning',
  async (ctx) => {
    const { seen } = startMachine(ctx, 'cat "$GRIDNODE_PEERS"', incomplete, 120)
    await eventually(() => seen.out === incomplete && seen.err.endsWith('\n'))
    assert.match(
      seen.err,
      /without the addresses of these machines: 1\. .* a\.example is unreachable/,
    )
  },
)

t(
  "[RENT-15] the warning before a rental's end is written to stderr when it is due",
  async (ctx) => {
    const { seen } = startMachine(ctx, 'exec sleep 600', complete, 2_999)
    await eventually(() => seen.err.endsWith('\n'))
    assert.match(seen.err, /^gridnode: this rental ends within 10m, at \d\d:\d\d:\d\d UTC\. .*\n$/)
  },
)

t('[RENT-15] a short rental gets its first end warning halfway through', () => {
  const times = (walltimeSeconds: number): number[] =>
    endWarnings({ startEpochMs: 0, walltimeSeconds }).map(({ epochMs }) => epochMs / 1_000)
  assert.equal([times(3_600), times(600), times(10)], [[3_000, 3_540], [300, 540], [5]])
  assert.equal(endWarnings({ walltimeSeconds: 600 }), [])
})

t('the GRIDNODE_PEERS path is valid inside a remapped task directory or a container image', () => {
  const path = (more: Partial<Submission>): string | undefined =>
    asRental({ ...submissionIn('/spool/0', ''), ...more }, { startEpochMs: 0, walltimeSeconds: 1 })
      .environment['GRIDNODE_PEERS']
  const image = { runtime: 'bubblewrap', root: '/image', environment: {} } as const
  assert.equal(path({ seenAt: '/home/ada' }), '/home/ada/.gridnode/peers')
  assert.equal(path({ image }), '/gridnode/task/.gridnode/peers')
})

t("[PEERS-1] rentals.address selects which of a node's addresses is published", () => {
  const node = parseAddresses('n1.a.example\n127.0.0.1 2001:db8::1 10.0.0.7 192.0.2.7 \ndone\n')!
  for (const [setting, address] of [
    ['auto', '10.0.0.7'],
    ['hostname', 'n1.a.example'],
    ['192.0.2.0/24', '192.0.2.7'],
    ['2001:db8::/32', '2001:db8::1'],
    ['198.51.100.0/24', undefined],
    ['gateway.a.example', 'gateway.a.example'],
  ] as const) {
    assert.ok(isAddressSetting(setting))
    assert.equal(publishedAddress(setting, node), address, setting)
  }
  assert.equal(['', '10.0.0.0/33', 'eth0/8', 'a b', '-x'].filter(isAddressSetting), [])
  assert.equal(publishedAddress('auto', parseAddresses('$(id)\n;ls\ndone\n')!), undefined)
  assert.equal(parseAddresses('n1\n10.0.'), undefined)
})

t('[PEERS-1] a batch job records the addresses of its node', (ctx) => {
  const cwd = ctx.tmp()
  mkdirSync(join(cwd, '.gridnode'))
  spawnSync('sh', ['-c', recordAddresses], { cwd })
  const node = parseAddresses(readFileSync(join(cwd, '.gridnode/addresses'), 'utf8'))
  assert.ok(node && publishedAddress('auto', node))
})
