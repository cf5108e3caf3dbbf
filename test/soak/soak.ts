// Runs campaigns in sequence, divides the time among them, and prints the command that reproduces
// each failure.

import { spawn } from 'node:child_process'
import { closeSync, mkdirSync, openSync, readFileSync, rmSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join, relative } from 'node:path'
import { endGroup } from '../runner/leftovers.ts'
import { seedsEach, type Campaign, type Run } from './campaigns.ts'

export interface Options {
  readonly root: string
  readonly seconds: number
  readonly seed: number
  readonly env: Readonly<Record<string, string>>
  readonly say: (line: string) => void
  /** Stops the current runs, and starts no more. */
  readonly signal: AbortSignal
}

export interface Failure {
  readonly campaign: string
  readonly command: string
  /** The output of the run. */
  readonly log: string
}

/** A campaign is stopped after this many failures. */
const failuresMost = 3
/** A run that exceeds its time by this much is considered hung. */
const beyondSeconds = 1_200
/** The time allowed for cleanups before all processes of a run are killed. */
const cleanupSeconds = 90

/** Time that a campaign does not use is shared among the later campaigns. */
export async function soak(
  campaigns: readonly Campaign[],
  options: Options,
): Promise<readonly Failure[]> {
  const { say, seconds, signal } = options
  const end = performance.now() + seconds * 1_000
  const failures: Failure[] = []
  for (const [at, campaign] of campaigns.entries()) {
    if (signal.aborted) break
    const left = Math.max(0, (end - performance.now()) / 1_000)
    const weights = campaigns.slice(at).reduce((sum, { weight }) => sum + weight, 0)
    const share = (left * campaign.weight) / weights
    if (campaigns.length > 1 && (share < campaign.leastSeconds || share === 0)) {
      say(
        `${campaign.name}: left out, it has ${share.toFixed(0)} s and needs ` +
          `${campaign.leastSeconds}; alone: npm run soak -- --only ${campaign.name}`,
      )
      continue
    }
    failures.push(...(await runCampaign(campaign, share, options)))
  }
  return failures
}

async function runCampaign(
  campaign: Campaign,
  seconds: number,
  options: Options,
): Promise<Failure[]> {
  const { name } = campaign
  const { say, signal, seed } = options
  const begin = performance.now()
  const over = (): number => (performance.now() - begin) / 1_000
  const failures: Failure[] = []
  say(`${name}: ${(seconds / 60).toFixed(1)} minutes, from seed ${seed} on`)
  let [turns, summary, isSkipped] = [0, '', false]
  const outcomes = new Map<string, number>()
  const goOn = async (): Promise<void> => {
    do {
      const turn = turns++
      const own = seed + turn * seedsEach
      const left = Math.max(0, seconds - over())
      const ended = await runOnce(campaign.run(own, left, turn), `${name}-${own}`, left, options)
      if (signal.aborted) break
      summary = ended.summary
      for (const [what, count] of ended.outcomes)
        outcomes.set(what, (outcomes.get(what) ?? 0) + count)
      isSkipped ||= ended.isSkipped
      for (const command of ended.commands) {
        failures.push({ campaign: name, command, log: ended.log })
        say(`FAIL ${name}; again with:\n  ${command}\n  what it printed: ${ended.log}`)
      }
    } while (over() < seconds && failures.length < failuresMost && !isSkipped)
  }
  const lanes = campaign.oneCore ? availableParallelism() : 1
  await Promise.all(Array.from({ length: lanes }, goOn))
  const runs = turns === 1 ? '1 run' : `${turns} runs`
  const last = summary === '' ? '' : `; the last: ${summary}`
  say(`${name}: ${runs}, ${failures.length} failed, ${over().toFixed(0)} s${last}`)
  for (const [what, count] of outcomes) say(`  ${count} ${what}`)
  return failures
}

interface Ended {
  /** Empty if all runs passed. */
  readonly commands: readonly string[]
  readonly isSkipped: boolean
  /** The campaign's own summary; empty if it prints none. */
  readonly summary: string
  /** The simulator's counts, such as the exemptions from its checks. */
  readonly outcomes: readonly (readonly [what: string, count: number])[]
  readonly log: string
}

async function runOnce(
  run: Run,
  name: string,
  seconds: number,
  { root, env, signal }: Options,
): Promise<Ended> {
  const folder = join(root, '.cache/soak')
  mkdirSync(folder, { recursive: true })
  // Another soak test in this checkout may have the same seed.
  const log = join(folder, `${name}-${process.pid}.txt`)
  const output = openSync(log, 'w')
  const child = spawn(process.execPath, run.args, {
    cwd: root,
    detached: true,
    stdio: ['ignore', output, output],
    env: { ...process.env, ...env, ...run.env },
  })
  closeSync(output)
  let killing: NodeJS.Timeout | undefined
  const stop = (): void => {
    child.kill('SIGTERM')
    killing ??= setTimeout(() => endGroup(child.pid), cleanupSeconds * 1_000)
  }
  signal.addEventListener('abort', stop)
  const hanging = setTimeout(stop, (seconds + beyondSeconds) * 1_000)
  const code = await new Promise<number | null>((resolve, reject) => {
    child.once('error', reject)
    child.once('exit', resolve)
  })
  clearTimeout(hanging)
  clearTimeout(killing)
  signal.removeEventListener('abort', stop)
  endGroup(child.pid)
  const text = readFileSync(log, 'utf8')
  if (code === 0) rmSync(log)
  const said = /^(\d+ (seeds|cases)\b.*| *skipped: .*)$/m.exec(text)?.[0]
  const counts = /^outcomes: (.*)$/m.exec(text)?.[1] ?? ''
  return {
    commands: code === 0 ? [] : commandsOf(run, text),
    isSkipped: /^#test-result \{"passed":0,.*"skipped":\[\{/m.test(text),
    outcomes: [...counts.matchAll(/(\d+) ([^,]+)/g)].map(([, count, what]) => [
      what!,
      Number(count),
    ]),
    summary: (said ?? '').trim(),
    log: relative(root, log),
  }
}

/** Returns the replay commands that the run printed, or else the command that started it. */
export function commandsOf({ args, env }: Run, output: string): readonly string[] {
  const own = [
    ...Object.entries(env).map(([name, value]) => `${name}=${value}`),
    'node_modules/.bin/node',
    ...args.map(quoted),
  ].join(' ')
  // Every seeded run starts by printing the command that repeats the whole run.
  const said = output.replace(/^seed \d+; again with:\n.*$/m, '')
  const named = [
    ...said.matchAll(/^failed: (npm run sim .*)$/gm),
    ...said.matchAll(/^again with: (.*differential.*)$/gm),
    ...said.matchAll(/^(npm run fuzz -- --replay .*)$/gm),
    ...said.matchAll(/^ *(GRIDNODE_SEED=\d+ .*node_modules\/\.bin\/node .*)$/gm),
  ].map(([, command = '']) => command)
  return named.length > 0 ? [...new Set(named)] : [own]
}

const quoted = (word: string): string => (/^[\w./-]+$/.test(word) ? word : `'${word}'`)
