// Measures an array of tasks that do nothing at another site, from `submit --wait` to its exit,
// against xargs with the same concurrency. It runs with the default sandbox and without one.

import { execFileSync } from 'node:child_process'
import type { Site } from '../../e2e/site.ts'
import type { Context } from '../../harness.ts'
import { paired, rateFigure, seconds, type Figure } from '../results.ts'
import { command, cpuSeconds, openSites } from './sites.ts'

const tasks = Number(process.env['GRIDNODE_BENCH_TASKS'] ?? 2_000)
const rounds = Number(process.env['GRIDNODE_BENCH_ROUNDS'] ?? 3)
const slots = 16
/** The namespaces of the default sandbox, with the fewest mounts that are usable. */
const bubblewrap =
  'bwrap --unshare-pid --unshare-ipc --ro-bind / / --dev /dev --proc /proc --tmpfs /tmp'

export async function figures(ctx: Context, program: string): Promise<Figure[]> {
  const size = ['--cores', String(slots)]
  const [home, sandboxed, plain] = await openSites(ctx, program, [
    { name: 'home.example' },
    { name: 'sandboxed.example', options: size },
    { name: 'plain.example', options: [...size, '--set', 'scheduler.sandbox="none"'] },
  ])
  const folder = ctx.tmp()
  const cases = [
    { host: sandboxed!, name: 'default sandbox (at least 0.45)', peer: `${bubblewrap} true` },
    { host: plain!, name: 'no sandbox (goal: 0.35)', peer: 'true' },
  ]
  const measured: Figure[] = []
  for (const { host, name, peer } of cases) {
    const array = ['--array', `1-${tasks}`, '--memory', '64MiB', '--walltime', '1m']
    const args = ['submit', '--wait', '--quiet', '--sites', host.name, ...array, '--', 'true']
    const daemonSeconds = (): number => cpuSeconds(home!) + cpuSeconds(host)
    const before = daemonSeconds()
    // Like the tasks, `true` gets no argument. With one it would load the locale.
    const xargs = `seq ${tasks} | xargs -I{} -P${slots} ${peer}`
    const pairs = await paired(
      rounds,
      async () =>
        tasks /
        (await seconds(async () => {
          await command(home!, folder, args)
        })),
      async () => tasks / (await seconds(() => void execFileSync('sh', ['-c', xargs]))),
    )
    await requireAllDone(home!, folder)
    const cpuMs = ((daemonSeconds() - before) * 1000) / (tasks * rounds)
    const figure = rateFigure(
      `${tasks} tasks at another site, ${name}`,
      `xargs -P${slots}${peer === 'true' ? '' : ' with bubblewrap'}`,
      'tasks/s',
      pairs,
    )
    measured.push({ ...figure, ours: `${figure.ours}, ${cpuMs.toFixed(1)} ms of daemon CPU each` })
  }
  return measured
}

async function requireAllDone(home: Site, folder: string): Promise<void> {
  const listed = await command(home, folder, ['status', '--all', '--json'])
  const jobs = JSON.parse(listed) as { readonly tasks: { readonly done: number } }[]
  if (jobs.length > 0 && jobs.every((job) => job.tasks.done === tasks)) return
  throw new Error(`expected ${tasks} completed tasks in each job: ${listed}`)
}
