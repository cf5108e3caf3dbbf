// Sends jobs of one `echo` along each route from a Slurm home to a Slurm host, and measures what they
// cost until the last result is in place. The benchmark `cost` and the gate's budgets share it.

import { readdirSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import type { JobSummary } from '../../../protocol/api/jobs.ts'
import { openCampus, type CampusSite, type SiteOptions } from '../../campus/campus.ts'
import { setUpOverflow } from '../../campus/overflow/overflow-site.ts'
import { fill, free } from '../../campus/placement/full-clusters.ts'
import { assert, eventually, type Context } from '../../harness.ts'
import { seconds } from '../results.ts'
import { measuredScript, openMeter, parts, type Tallies } from './cost-meter.ts'

export interface Cost {
  /** The number of commands, jobs or tasks. */
  readonly count: number
  /** Until the last command has exited, or the last job has ended. */
  readonly workSeconds: number
  /** Until the agent and the daemons were idle again. All of this time is measured. */
  readonly seconds: number
  readonly tallies: Tallies
  /** The method and route of each HTTP request to a daemon. */
  readonly requests: readonly string[]
}

/** Whose batch commands come first in the PATH. */
export type Commands = 'Slurm' | 'gridnode'

const repeated = (count: number, command: string): string =>
  `n=0; while [ $((n += 1)) -le ${count} ]; do ${command}; done`

/** Commands that leave no job running. */
export const commandLines = {
  sbatch: 'sbatch -H job.sh',
  squeue: 'squeue --me',
  sinfo: 'sinfo',
  'sbatch and squeue -j': 'sbatch --parsable -H job.sh >../id; read -r id <../id; squeue -j $id',
}

const submit = 'gridnode submit --quiet --place remote -t 2m -m 64MiB'

interface Route {
  readonly commands: Commands
  readonly script: (count: number) => string
  /** Its results stay at the daemon. */
  readonly hasNoFiles?: true
}

/** All but `plain` start at a full home. */
export const routes = {
  plain: { commands: 'Slurm', script: (count) => repeated(count, 'sbatch job.sh') },
  core: {
    commands: 'Slurm',
    script: (count) => `${submit} --array 1-${count} -- echo done`,
    hasNoFiles: true,
  },
  submit: {
    commands: 'Slurm',
    script: (count) => repeated(count, `${submit} -- echo done`),
    hasNoFiles: true,
  },
  remote: {
    commands: 'gridnode',
    script: (count) => `GRIDNODE_BATCH_OPTIONS=--place=remote sbatch -a 1-${count} job.sh`,
  },
  array: { commands: 'gridnode', script: (count) => `sbatch -a 1-${count} job.sh` },
  separate: { commands: 'gridnode', script: (count) => repeated(count, 'sbatch job.sh') },
  overflow: { commands: 'Slurm', script: (count) => `sbatch -p main,grid -a 1-${count} job.sh` },
} as const satisfies Record<string, Route>
export type RouteName = keyof typeof routes

export interface CostCampus {
  /** Repeats a command line, and waits for the work that it leaves to the agent and the daemon. */
  repeat(commands: Commands, line: string, count: number): Promise<Cost>
  /** `overflow` must be the last route, because its service and its agent stay. */
  send(route: RouteName, count: number): Promise<Cost>
  idle(seconds: number): Promise<Cost>
  /** Cancels the jobs that `repeat` has submitted. */
  clear(): Promise<void>
}

const defaults = { 'log.level': '"info"', 'market.window': '"1s"', 'market.award_within': '"30s"' }
const ownQuery = { state: 'open', limit: '1' }
const [requestLog, requestLogger] = ['/dev/shm/requests', '/home/gridnode/log-requests.cjs']
/** The daemon's own counter is five seconds old, and does not have the routes. */
const logRequests = `const fs = require('node:fs')
delete process.env.NODE_OPTIONS
let log
require('node:diagnostics_channel').subscribe('http.server.request.start', ({ request }) => {
  fs.writeSync((log ??= fs.openSync('${requestLog}', 'a')), request.method + ' ' + request.url + '\\n')
})`
const compatDirectory = '/home/ada/grid-bin'
/** Slurm's commands alone would otherwise be charged for the idle daemons. */
export const plainParts = ['command', 'Slurm', 'tasks'] as const
/** Slurm saves its state by the clock, which is no cost of gridnode. */
export const countedParts = parts.filter((part) => part !== 'Slurm')

export async function openCostCampus(
  ctx: Context,
  { cores, scheduling }: { readonly cores: number; readonly scheduling: 'default' | 'tuned' },
): Promise<CostCampus> {
  if (process.getuid?.() !== 0) ctx.skip('performance events and the campus need root')
  const meter = await openMeter(ctx, 'north-head')
  const nodes = ['n1', 'n2'].map((name) => ({ name, cpus: cores / 2 }))
  const site: SiteOptions = {
    modules: 'none',
    slurm: { nodes, scheduling },
    env: { NODE_OPTIONS: `--require=${requestLogger}` },
    prepare: (one) => one.user('gridnode').write(requestLogger, logRequests),
  }
  const campus = await openCampus(ctx, {
    inPlace: true,
    set: defaults,
    sites: { north: site, south: site },
  })
  const home = campus.site('north')
  const ada = home.user('ada')
  await ada.run(`chmod 700 ~; gridnode compat ${compatDirectory}`)

  const measure = async (count: number, work: () => Promise<void>): Promise<Cost> => {
    await meter.take()
    campus.sites.forEach(takeRequests)
    const workSeconds = await seconds(work)
    const duration = workSeconds + (await seconds(() => meter.untilQuiet()))
    const [tallies, requests] = [await meter.take(), campus.sites.flatMap(takeRequests)]
    return { count, workSeconds, seconds: duration, tallies, requests }
  }
  const untilEmpty = async (): Promise<void> => {
    await eventually(async () => (await ada.run('squeue -h --me')) === '')
    await eventually(async () => (await home.client.get<[]>('/v1/jobs', ownQuery)).length === 0)
  }
  let directories = 0
  /** Returns a new directory and the function that runs the script there. */
  const prepare = (commands: Commands, script: string) => {
    const cwd = `runs/${++directories}/work`
    const path = commands === 'gridnode' ? `PATH=${compatDirectory}:$PATH` : ''
    ada.write(`${cwd}/job.sh`, '#!/bin/sh\n#SBATCH -t 2 --mem 64M\necho "at $GRIDNODE_SITE"\n')
    ada.write(`${cwd}/../${measuredScript}`, `#!/bin/sh -e\n${path}\n${script}\n`)
    return { cwd, run: () => ada.run(`../${measuredScript} >/dev/null`, { cwd }) }
  }
  /** The command server ends soon after a session, and the first command of the next one starts it. */
  const warmUp = async (commands: Commands): Promise<void> => {
    if (commands === 'Slurm') return
    await prepare(commands, commandLines.sinfo).run()
    await meter.untilQuiet()
  }
  const send: CostCampus['send'] = async (name, count) => {
    const route: Route = routes[name]
    const { cwd, run } = prepare(route.commands, route.script(count))
    const outputs = () => readdirSync(ada.path(cwd)).filter((file) => file.endsWith('.out'))
    const expected = `at ${name === 'plain' ? '' : campus.site('south').name}\n`
    const finished = new Set<string>()
    const finishedCount = (): number => {
      for (const file of outputs()) {
        if (!finished.has(file) && ada.read(`${cwd}/${file}`).endsWith(expected)) finished.add(file)
      }
      return finished.size
    }
    await (name === 'plain' ? free(home) : fill(home))
    await warmUp(route.commands)
    const cost = await measure(count, async () => {
      await run()
      // Watching the files costs the measured processes nothing.
      for (let done = 0; !route.hasNoFiles && done < count; done = finished.size) {
        await eventually(() => finishedCount() > done, { what: `${name}: output ${done + 1}` })
      }
      await untilEmpty()
    })
    if (route.hasNoFiles) {
      const jobs = JSON.parse(await ada.run('gridnode status --all --json')) as JobSummary[]
      const latest = jobs
        .toSorted((a, b) => b.submittedEpochMs - a.submittedEpochMs)
        .slice(0, name === 'core' ? 1 : count)
      assert.equal(
        latest.reduce((sum, job) => sum + job.tasks.done, 0),
        count,
      )
    }
    return cost
  }
  let isHostWarm = false
  let overflow: Promise<unknown> | undefined
  return {
    async repeat(commands, line, count) {
      const { run } = prepare(commands, repeated(count, line))
      await warmUp(commands)
      return await measure(count, async () => {
        await run()
      })
    },
    async send(name, count) {
      // A site's first job reads the environment, and a user's first command creates a key.
      if (name !== 'plain' && !isHostWarm) await send('remote', 1)
      isHostWarm ||= name !== 'plain'
      if (name === 'overflow') await (overflow ??= setUpOverflow(home, { skipsSelfTest: true }))
      return send(name, count)
    },
    idle: (duration) => measure(1, () => pause(duration * 1_000)),
    async clear() {
      await ada.run('scancel --me')
      await untilEmpty()
      await meter.untilQuiet()
    },
  }
}

/** Returns the requests since the previous call. */
function takeRequests(site: CampusSite): string[] {
  const daemon = site.user('gridnode')
  const lines = daemon.read(requestLog).split('\n').slice(0, -1)
  daemon.write(requestLog, '')
  return lines
    .filter((line) => line !== `GET /v1/jobs?${new URLSearchParams(ownQuery).toString()}`)
    .map((line) => line.replace(/\?.*/, '').replaceAll(/\/(\d+|[0-9a-f]{12,})(?=\/|$)/g, '/:id'))
}
