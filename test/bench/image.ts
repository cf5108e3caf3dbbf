// Runs the IMAGE experiment with real processes: one array of 1,500 tasks, a home with 64 slots
// where a task sleeps 3 s, and a second site with 36 slots where it sleeps 4 s. The lower bound is
// 51 s. xargs(1) provides the baseline for the same processes on this machine without a scheduler.
// Each task records its start and end by creating files. On an idle machine, a task takes exactly
// 3 s or 4 s including the start of its shell, because it sleeps only for the remaining time.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ended, openFederation, type Federation, type SitePlan } from '../e2e/federation.ts'
import { submit } from '../e2e/jobs.ts'
import { idealRounds, imageTasks } from '../sim/image.ts'
import { benchContext } from './context.ts'
import type { Figure } from './results.ts'

const taskSeconds = 3
const idealSeconds = idealRounds * taskSeconds

/**
 * The fast site's tasks in the best split, in which both sites finish together, after 17 and 12
 * rounds.
 */
const fastTasks = 1_068

/**
 * Measures the overhead of a task on an idle machine: its shell, the start of sleep(1), and two
 * files.
 */
function secondsBesideSleep(directory: string): number {
  const stamps = join(directory, 'alone')
  mkdirSync(stamps)
  const script = join(directory, 'alone.sh')
  writeFileSync(script, imageScript(stamps, taskSeconds))
  const runs = 100
  const loop = `i=0; while [ $i -lt ${runs} ]; do sh ${script} fast $i; i=$((i + 1)); done`
  const begin = performance.now()
  spawnSync('sh', ['-c', loop], { stdio: 'ignore' })
  return (performance.now() - begin) / 1_000 / runs
}

/**
 * Returns a script that takes 3 s at speed 1 and 4 s at speed 3/4, including `besideSleep` seconds
 * of overhead. In a manual run, its arguments are the site and the task number.
 */
function imageScript(stamps: string, besideSleep = 0): string {
  const slept = (seconds: number): string => Math.max(0, seconds - besideSleep).toFixed(4)
  return `#!/bin/sh
task=\${GRIDNODE_TASK_ID:-\${SLURM_ARRAY_TASK_ID:-$2}}
: >${stamps}/$task.start
case "\${GRIDNODE_SITE:-$1}" in
fast*) sleep ${slept(taskSeconds)} ;;
*) sleep ${slept((taskSeconds * 4) / 3)} ;;
esac
: >${stamps}/$task.end
`
}

interface Stamps {
  readonly firstStartMs: number
  readonly lastEndMs: number
  readonly makespanSeconds: number
}

/**
 * Waits until every task has recorded its end. It polls rarely, because it shares the CPUs with the
 * tasks.
 */
async function stampsOf(directory: string, tasks = imageTasks): Promise<Stamps> {
  const untilMs = performance.now() + 600_000
  while (readdirSync(directory).length < 2 * tasks) {
    if (performance.now() > untilMs) throw new Error(`expected ${tasks} tasks to end in 600 s`)
    await sleep(1_000)
  }
  const at = (ending: string): number[] =>
    readdirSync(directory)
      .filter((name) => name.endsWith(ending))
      .map((name) => statSync(join(directory, name)).mtimeMs)
  const firstStartMs = Math.min(...at('.start'))
  const lastEndMs = Math.max(...at('.end'))
  return { firstStartMs, lastEndMs, makespanSeconds: (lastEndMs - firstStartMs) / 1_000 }
}

interface ImageSites {
  readonly fast: Partial<SitePlan>
  readonly slow: Partial<SitePlan>
}

/** Starts a federation of the two sites, with the market settings of a production site. */
function openImage(
  ctx: ReturnType<typeof benchContext>,
  { fast, slow }: ImageSites,
): Promise<Federation> {
  const tasks = { memoryMib: 65_536 }
  const set = {
    'market.queue_ahead': '1.0',
    'market.lease': '"2m"',
    'market.bid_validity': '"30s"',
    'market.award_within': '"30s"',
    'log.level': '"warn"',
  }
  return openFederation(ctx, {
    sites: [
      { name: 'fast.example', cores: 64, ...tasks, ...fast },
      { name: 'slow.example', cores: 36, ...tasks, ...slow },
    ],
    set,
  })
}

export interface Timed extends Stamps {
  readonly submitToDoneSeconds: number
}

export async function runOnce(
  federation: Federation,
  stamps: string,
  besideSleep = 0,
): Promise<Timed> {
  mkdirSync(stamps, { recursive: true })
  const home = federation.site('fast.example')
  const begin = Date.now()
  const job = await submit(home, {
    tasks: `0-${imageTasks - 1}`,
    script: imageScript(stamps, besideSleep),
    walltimeSeconds: 30,
    memoryMib: 16,
    budgetCredits: 1_000_000,
    options: { policy: 'soonest' },
  })
  const stamped = await stampsOf(stamps)
  const { state } = await ended(home, job)
  if (state !== 'done') throw new Error(`the job finished in state ${state}`)
  return { ...stamped, submitToDoneSeconds: (Date.now() - begin) / 1_000 }
}

async function splitByHand(directory: string, besideSleep: number): Promise<Stamps> {
  const stamps = join(directory, 'by-hand')
  mkdirSync(stamps)
  const script = join(directory, 'by-hand.sh')
  writeFileSync(script, imageScript(stamps, besideSleep))
  const run = async (site: string, slots: number, from: number, to: number): Promise<void> => {
    const child = spawn('xargs', ['-P', String(slots), '-n', '1', 'sh', script, site], {
      stdio: ['pipe', 'ignore', 'inherit'],
    })
    child.stdin.end(Array.from({ length: to - from }, (_, at) => `${from + at}\n`).join(''))
    await once(child, 'exit')
  }
  await Promise.all([run('fast', 64, 0, fastTasks), run('slow', 36, fastTasks, imageTasks)])
  return stampsOf(stamps)
}

const embedded = {
  // This measures where and when tasks are placed, so the cost of a sandbox is irrelevant.
  set: { 'scheduler.sandbox': '"none"' },
}

export async function imageFigures(): Promise<Figure[]> {
  const ctx = benchContext()
  try {
    const besideSleep = secondsBesideSleep(ctx.tmp())
    const byHand = await splitByHand(ctx.tmp(), besideSleep)
    const federation = await openImage(ctx, {
      fast: embedded,
      slow: { set: { ...embedded.set, 'scheduler.speed': '0.75' } },
    })
    const load = loadavg()[0]!.toFixed(1)
    const timed = await runOnce(federation, join(ctx.tmp(), 'stamps'), besideSleep)
    await Promise.all(federation.sites.map((site) => site.stop()))
    console.log(
      `image: overhead per task ${(besideSleep * 1_000).toFixed(1)} ms; ` +
        `load average ${load} before, ${loadavg()[0]!.toFixed(1)} after`,
    )
    return [
      imageFigure('1,500 tasks on 64 + 36 embedded slots, makespan', {
        seconds: timed.makespanSeconds,
        against: 'optimum',
        peer: idealSeconds,
      }),
      imageFigure('same', {
        seconds: timed.makespanSeconds,
        against: 'manual split, xargs -P 64 and -P 36',
        peer: byHand.makespanSeconds,
      }),
      imageFigure('same, from submission to completion', {
        seconds: timed.submitToDoneSeconds,
        against: 'optimum',
        peer: idealSeconds,
      }),
    ]
  } finally {
    await ctx.end()
  }
}

function imageFigure(
  name: string,
  { seconds, against, peer }: { seconds: number; against: string; peer: number },
): Figure {
  return {
    name,
    ours: `${seconds.toFixed(2)} s`,
    peerName: against,
    peer: `${peer.toFixed(2)} s`,
    ratio: `${(peer / seconds).toFixed(3)} (${(seconds / peer).toFixed(3)} times the baseline)`,
  }
}
