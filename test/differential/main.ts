// Runs the differential test for a range of seeds, and prints the counts by outcome and the failures
// by kind. See README.md.
//
// The program restarts itself in a user namespace: file modes then apply even if root started it,
// its files are in memory, a generated script cannot write anywhere else, and no task outlives it.

import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { seedFrom } from '../seed.ts'

const own = join(import.meta.dirname, '..', '..')
/** A host keeps 64 MiB free. */
const scratchBytes = 96 * 2 ** 20
const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '1-300' },
    minutes: { type: 'string', default: 'Infinity' },
    checkout: { type: 'string' },
    basic: { type: 'boolean', default: false },
    host: { type: 'boolean', default: false },
    renamed: { type: 'boolean', default: false },
    shrink: { type: 'boolean', default: false },
    show: { type: 'string', default: '10' },
    inside: { type: 'string' },
  },
})
const checkout = resolve(values.checkout ?? own)

if (values.inside === undefined) process.exitCode = restartInNamespace()
else {
  const { runSeeds } = await import('./run-seeds.ts')
  const other = checkout === own ? '' : ` --checkout ${checkout}`
  const kind = values.host ? 'host' : values.basic ? 'basic' : 'mixed'
  const hasPassed = await runSeeds({
    checkout,
    directory: values.inside,
    seeds: values.seeds.split(',').flatMap(seedsOf),
    minutes: Number(values.minutes),
    kind,
    renames: values.renamed,
    shrinks: values.shrink,
    shownMax: Number(values.show),
    command: `node_modules/.bin/node test/differential/main.ts${other}${kind === 'mixed' ? '' : ` --${kind}`}${values.renamed ? ' --renamed' : ''} --shrink --seeds`,
  })
  process.exitCode = hasPassed ? 0 : 1
}

function seedsOf(range: string): number[] {
  const [first = 0, last = first] = range.split('-').map(seedFrom)
  if (last < first) throw new Error(`expected seeds such as 1-300,512, got '${range}'`)
  return Array.from({ length: last - first + 1 }, (_, at) => first + at)
}

function restartInNamespace(): number {
  const cache = resolve(process.env['NODE_COMPILE_CACHE'] ?? join(own, '.cache', 'differential'))
  mkdirSync(cache, { recursive: true })
  // A task may discard what it writes to a temporary directory, so the homes must be elsewhere.
  const directory = ['/srv', '/mnt', '/media'].find(
    (one) => existsSync(one) && ![own, checkout, cache].some((path) => path.startsWith(one)),
  )!
  const args = [
    ['--pdeathsig', 'KILL', 'unshare', '--map-root-user', '--pid', '--kill-child', '--mount-proc'],
    ['bwrap', '--unshare-net', '--unshare-user', '--uid', '65534', '--gid', '65534'],
    ['--cap-drop', 'ALL', '--ro-bind', '/', '/', '--bind', '/proc', '/proc', '--dev', '/dev'],
    ['--bind', cache, cache, '--tmpfs', directory],
    values.host ? ['--size', String(scratchBytes), '--tmpfs', join(directory, 'scratch')] : [],
    // These save switches between the main thread and the thread pool.
    ['--setenv', 'UV_THREADPOOL_SIZE', '1', 'chrt', '--batch', '0'],
    [process.execPath, '--min-semi-space-size=32', '--stack-trace-limit=2'],
    ['--import', join(import.meta.dirname, 'lower-limit.ts')],
    [...process.execArgv, ...process.argv.slice(1), '--inside', directory],
  ]
  process.umask(0o022)
  const { status, error } = spawnSync('setpriv', args.flat(), {
    stdio: 'inherit',
    env: {
      PATH: process.env['PATH'],
      HOME: directory,
      GRIDNODE_TEST_CHECKOUT: checkout,
      TMPDIR: directory,
      NODE_COMPILE_CACHE: cache,
    },
  })
  if (error) throw new Error('the differential test needs util-linux', { cause: error })
  return status ?? 1
}
