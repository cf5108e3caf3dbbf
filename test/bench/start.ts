// Measures the startup cost of the compiled program against an empty Node.js process. It uses CPU
// time, which depends little on the machine's load.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { bundleProgram } from '../../cli/build/bundle.ts'
import { benchContext } from './context.ts'
import { paired, timeFigure, type Figure } from './results.ts'

const rounds = 9
const ticksPerSecond = 100
const root = join(import.meta.dirname, '..', '..')

/** Returns the CPU seconds of a command that runs to completion. */
function secondsOf(argv: readonly string[]): number {
  const script = '"$@" >/dev/null 2>&1; times'
  const { stdout } = spawnSync('sh', ['-c', script, 'sh', ...argv], { encoding: 'utf8' })
  const [, children = ''] = stdout.trim().split('\n')
  return [...children.matchAll(/([0-9]+)m([0-9.]+)s/g)].reduce(
    (sum, [, minutes, seconds]) => sum + Number(minutes) * 60 + Number(seconds),
    0,
  )
}

/** Returns the CPU seconds of a daemon until it reports that the site is up. */
async function secondsUntilUp(argv: readonly [string, ...string[]]): Promise<number> {
  const [program, ...words] = argv
  const child = spawn(program, words, { stdio: ['ignore', 'pipe', 'ignore'] })
  const ended = once(child, 'exit')
  await once(child.stdout, 'data')
  const after = readFileSync(`/proc/${child.pid}/stat`, 'utf8')
    .replace(/^.*\) /, '')
    .split(' ')
  child.kill('SIGTERM')
  await ended
  return (Number(after[11]) + Number(after[12])) / ticksPerSecond
}

export async function startFigures(): Promise<Figure[]> {
  const ctx = benchContext()
  try {
    const folder = ctx.tmp()
    await bundleProgram(root, folder)
    symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
    const program = join(folder, 'cli', 'gridnode')
    const site = join(folder, 'site')
    const made = [
      'init',
      '--dir',
      site,
      '--found',
      'bench',
      '--cores',
      '1',
      '--listen',
      '/ip4/127.0.0.1/tcp/0',
      'a.example',
    ]
    spawnSync(program, made)
    const bare = async (): Promise<number> => secondsOf([process.execPath, '-e', '0'])
    const against = async (name: string, ours: () => Promise<number>): Promise<Figure> => {
      await ours()
      return timeFigure(name, 'node -e 0', await paired(rounds, ours, bare))
    }
    return [
      await against('gridnode help', async () => secondsOf([program, 'help'])),
      await against('gridnode status, no daemon', async () =>
        secondsOf([program, 'status', '--dir', site]),
      ),
      await against('daemon startup', () => secondsUntilUp([program, 'start', '--dir', site])),
    ]
  } finally {
    await ctx.end()
  }
}
