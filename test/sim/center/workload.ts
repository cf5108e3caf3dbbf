// Generates the workload of a computing center from a seed: 500 users at five sites. Most users are
// light, and submit a few jobs of any width and length. A few are heavy, and submit floods of equal
// tasks, as one array or as separate jobs.

import { seededRandom, type Random } from '../random.ts'
import type { TraceJob } from '../swf/workload.ts'
import { hourMs, minuteMs } from './new-sites.ts'

export const siteCores: readonly number[] = [96, 64, 48, 32, 16]
export const coresTotal = siteCores.reduce((sum, cores) => sum + cores, 0)

const users = 500
const heavyUsers = 6
/** What each class would use during the submissions if nothing waited, as a share of all cores. */
const load = { light: 0.7, heavy: 0.35 }
/** Every 60th job is long, so that every seed has some. Lengths are multiples of the hours. */
const longEvery = 60
const longSpans = [1, 6, 2, 4]
const widths = [1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 2, 2, 2, 4, 4, 8, 8, 16, 32]
const walltimesMinutes = [10, 30, 60, 120, 240, 480, 720, 1_440, 2_880, 4_320, 10_080]

interface User {
  readonly user: string
  readonly site: number
}

export function isHeavy({ user }: TraceJob): boolean {
  return user?.startsWith('heavy') === true
}

/** Returns the jobs that are submitted during this many hours, in order of submission. */
export function centerJobs(seed: number, hours: number): TraceJob[] {
  const random = seededRandom(seed, 'center')
  const spanMs = hours * hourMs
  const homes = siteCores.flatMap((cores, site) => Array.from({ length: cores }, () => site))
  const all = Array.from({ length: users }, (_, at) => ({
    user: `${at < heavyUsers ? 'heavy' : 'light'}${at}`,
    site: random.pick(homes),
  }))
  const jobs: TraceJob[] = []
  // Every light user submits once before any submits twice.
  for (let at = 0, left = load.light * coresTotal * spanMs; left > 0; at++) {
    const user = all[heavyUsers + (at % (users - heavyUsers))]!
    const job = lightJob(random, user, {
      spanMs,
      spans: at % longEvery === 0 ? longSpans[(at / longEvery) % longSpans.length] : undefined,
    })
    jobs.push(job)
    left -= (job.tasks ?? 1) * job.cores * Math.min(job.runMs, spanMs - job.submitMs)
  }
  const floods = Math.max(2, Math.round(hours / 2))
  for (let at = 0; at < floods; at++) {
    const coreMs = (load.heavy * coresTotal * spanMs) / floods
    const submitMs = Math.floor((at * spanMs + random.int(spanMs)) / floods)
    const isArray = at % 2 === 0
    jobs.push(...flood(random, all[at % heavyUsers]!, { submitMs, coreMs, isArray, spanMs }))
  }
  return jobs.sort((a, b) => a.submitMs - b.submitMs)
}

function lightJob(
  random: Random,
  user: User,
  { spanMs, spans }: { spanMs: number; spans: number | undefined },
): TraceJob {
  const isLong = spans !== undefined
  const isArray = !isLong && random.bernoulli(80)
  const runMs = isLong
    ? logUniform(random, 0.75 * spans * spanMs, spans * spanMs)
    : logUniform(random, 2 * minuteMs, Math.min(4 * hourMs, spanMs))
  const cores = isLong || isArray ? random.pick([1, 1, 2]) : random.pick(widths)
  return {
    ...user,
    submitMs: random.int(spanMs),
    cores,
    memoryMib: cores * random.pick([256, 512, 1_024]),
    runMs,
    walltimeSeconds: estimateSeconds(random, runMs),
    ...(isArray && { tasks: random.between(2, 12) }),
  }
}

function flood(
  random: Random,
  user: User,
  {
    submitMs,
    coreMs,
    isArray,
    spanMs,
  }: { submitMs: number; coreMs: number; isArray: boolean; spanMs: number },
): TraceJob[] {
  const longestMs = Math.min(2 * hourMs, spanMs)
  const runMs = logUniform(random, longestMs / 4, longestMs)
  const cores = random.pick([1, 1, 2])
  const tasks = Math.ceil(coreMs / (cores * runMs))
  const job = { ...user, submitMs, cores, runMs, walltimeSeconds: estimateSeconds(random, runMs) }
  if (isArray) return [{ ...job, tasks }]
  return Array.from({ length: tasks }, (_, at) => ({ ...job, submitMs: submitMs + at * 100 }))
}

/** Users overestimate, and choose round values. */
function estimateSeconds(random: Random, runMs: number): number {
  const minutes = ((runMs / minuteMs) * random.between(110, 300)) / 100
  return 60 * (walltimesMinutes.find((round) => round >= minutes) ?? Math.ceil(minutes))
}

function logUniform(random: Random, low: number, high: number): number {
  return Math.round(low * (high / low) ** (random.int(1_000_000) / 1_000_000))
}
