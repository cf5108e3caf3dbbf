// Measures what a batch job costs its host beside files that it never opens: the file calls of the
// daemon and all its child processes, and the space that queued tasks hold. The home is full, and
// all settings are defaults. Needs strace.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join, resolve } from 'node:path'
import { loadConfig } from '../../../node/config/config.ts'
import { readDescendants } from '../../../node/scheduler/processes/process-table.ts'
import { formatBytes } from '../../../protocol/base/units.ts'
import { run } from '../../e2e/command.ts'
import type { Site } from '../../e2e/site.ts'
import { assert, eventually, type Context } from '../../harness.ts'
import { median, paired, type Figure } from '../results.ts'
import { command, openSites, timeoutMs } from './sites.ts'

const rounds = 3
const [files, directories, fileBytes] = [2_000, 40, 4_096]
const queuedTasks = 4

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  const [home, host] = (await openSites(ctx, program, [
    { name: 'home.example' },
    { name: 'host.example' },
  ])) as [Site, Site]
  const [compat, HOME, empty, many] = [join(ctx.tmp(), 'bin'), ctx.tmp(), ctx.tmp(), ctx.tmp()]
  for (let file = 0; file < files; file++) {
    const directory = join(many, `d${file % directories}`)
    mkdirSync(directory, { recursive: true })
    writeFileSync(join(directory, `f${file}`), `${file}\n`.padEnd(fileBytes))
  }
  await command(home, HOME, ['compat', compat])
  const env = { HOME, GRIDNODE_DIR: home.directory }
  const sbatch = async (cwd: string, ...args: string[]): Promise<void> => {
    const all = ['--mem=64M', '--time=2', '--output=/dev/null', ...args]
    const { code, err } = await run(join(compat, 'sbatch'), all, { env, cwd, timeoutMs })
    assert.equal(code, 0, err)
  }
  const jobs = resolve(
    host.directory,
    loadConfig(join(host.directory, 'gridnode.toml')).config.staging.jobsDirectory,
  )
  const tranches = () => readdirSync(jobs).filter((name) => /^[0-9a-f]{16}/.test(name))
  const runIn = async (cwd: string): Promise<void> => {
    // The recorder cannot attach under strace. Only a job that names its host counts without a record.
    await sbatch(cwd, `--clusters=${host.name}`, '--wait', '--wrap', 'echo hi')
    await eventually(() => tranches().length === 0)
  }
  const allCores = `--cpus-per-task=${availableParallelism()}`
  await sbatch(ctx.tmp(), allCores, '--time=60', '--wrap', 'sleep 3500')
  await using _ = {
    [Symbol.asyncDispose]: async () => void (await run(join(compat, 'scancel'), ['--me'], { env })),
  }
  // The first job fetches and unpacks the tree.
  for (const cwd of [empty, many]) await runIn(cwd)
  const callsIn = (cwd: string) => () => fileCalls(host, join(ctx.tmp(), 'trace'), () => runIn(cwd))
  const pairs = await paired(rounds, callsIn(many), callsIn(empty))
  const [ours, peer] = [median(pairs.map((one) => one.ours)), median(pairs.map((one) => one.peer))]

  // One task occupies the host, and the others wait there.
  await sbatch(many, `--array=0-${queuedTasks}`, allCores, '--wrap', 'sleep 50')
  const waiting = (): string[] =>
    tranches()
      .flatMap((tranche) => readdirSync(join(jobs, tranche)).map((one) => join(jobs, tranche, one)))
      .filter((path) => /\/[0-9a-f]{16}\/\d+$/.test(path))
      .filter((path) => existsSync(join(path, '.gridnode/start')))
      .filter((path) => !existsSync(join(path, '.gridnode/stdout')))
  await eventually(() => tranches().some((one) => existsSync(join(jobs, one, 'sentinel'))))
  await eventually(() => waiting().length > 0)
  const usage = (unit: string, path: string): number =>
    Number.parseInt(execFileSync('du', ['-s', unit, path], { encoding: 'utf8' }))
  const held = (path: string): string =>
    `${formatBytes(usage('--block-size=1', path))}, ${usage('--inodes', path)} inodes`
  const queued = waiting().at(-1)!
  const space = {
    name: 'held by a queued task (goal: no copy)',
    ours: held(queued),
    peerName: 'its directory at the home',
    peer: held(many),
    ratio: (usage('--block-size=1', many) / usage('--block-size=1', queued)).toFixed(0),
  }
  return [
    {
      name: `file calls of a task beside ${files} unread files (goal: 0.83)`,
      ours: String(ours),
      peerName: 'an empty directory',
      peer: String(peer),
      ratio: (peer / ours).toFixed(2),
    },
    space,
  ]
}

/** Counts the calls that take a path, or a descriptor that is not a socket, pipe or event source. */
async function fileCalls(site: Site, log: string, work: () => Promise<void>): Promise<number> {
  const pids = [site.pid(), ...readDescendants(site.pid())]
  const options = ['-f', '-y', '-s0', '-e', 'trace=%file,%desc', '-e', 'signal=none', '-o', log]
  const tracer = spawn('strace', [...options, ...pids.flatMap((pid) => ['-p', String(pid)])])
  const closed = once(tracer, 'close')
  let messages = ''
  tracer.stderr.on('data', (bytes: Buffer) => (messages += bytes.toString()))
  try {
    await eventually(() =>
      pids.every((pid) => messages.includes(` ${pid} attached`) || isGone(pid)),
    )
    await work()
  } finally {
    tracer.kill('SIGINT')
    await closed
  }
  const lines = readFileSync(log, 'utf8').split('\n')
  // The daemon examines every new process of the machine, whose number depends on other work.
  return lines.filter(
    (line) => /^\d+ +\w+\((\d+<\/|AT_FDCWD|")/.test(line) && !/\/proc\/\d+(\/stat|")/.test(line),
  ).length
}

function isGone(pid: number): boolean {
  return !existsSync(`/proc/${pid}`)
}
