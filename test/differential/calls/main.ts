// Makes each observing or changing system call on a path in each state, directly and through
// gridnode, and prints the counts and the failures. See README.md.
//
// The program restarts itself in a user namespace, for the reasons that ../main.ts gives.

import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { programFile } from '../../../node/system/c-programs.ts'

const checkout = join(import.meta.dirname, '..', '..', '..')
const { values } = parseArgs({
  options: {
    only: { type: 'string', default: '' },
    verbose: { type: 'boolean', default: false },
    inside: { type: 'string' },
  },
})

if (values.inside === undefined) process.exitCode = restartInNamespace()
else {
  const { runMatrix } = await import('./matrix.ts')
  const options = { checkout, directory: values.inside, isVerbose: values.verbose }
  process.exitCode = (await runMatrix({ ...options, only: new RegExp(values.only) })) ? 0 : 1
}

function restartInNamespace(): number {
  // The checkout is read-only in the namespace.
  for (const name of ['recorder', 'addon'] as const) {
    const built = programFile(name)
    if (!built.ok) throw new Error(built.refusal.detail)
  }
  const cache = resolve(process.env['NODE_COMPILE_CACHE'] ?? join(checkout, '.cache/differential'))
  mkdirSync(cache, { recursive: true })
  const directory = ['/srv', '/mnt', '/media'].find(
    (one) => existsSync(one) && ![checkout, cache].some((path) => path.startsWith(one)),
  )!
  const args = [
    ['--pdeathsig', 'KILL', 'unshare', '--map-root-user', '--pid', '--kill-child', '--mount-proc'],
    ['bwrap', '--unshare-net', '--unshare-user', '--uid', '65534', '--gid', '65534'],
    ['--cap-drop', 'ALL', '--ro-bind', '/', '/', '--bind', '/proc', '/proc', '--dev', '/dev'],
    ['--bind', cache, cache, '--tmpfs', directory],
    ['--setenv', 'UV_THREADPOOL_SIZE', '1', 'chrt', '--batch', '0'],
    [process.execPath, '--min-semi-space-size=32', ...process.execArgv],
    [...process.argv.slice(1), '--inside', directory],
  ]
  process.umask(0o022)
  const { status, error } = spawnSync('setpriv', args.flat(), {
    stdio: 'inherit',
    env: {
      PATH: process.env['PATH'],
      HOME: directory,
      TMPDIR: directory,
      NODE_COMPILE_CACHE: cache,
    },
  })
  if (error) throw new Error('the differential test needs util-linux', { cause: error })
  return status ?? 1
}
