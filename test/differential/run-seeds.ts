// Checks the cases of many seeds at sites inside this process, and prints the results.

import { join } from 'node:path'
import { inParallel } from '../../node/system/parallel.ts'
import { openShell } from './direct.ts'
import { failureText, groupOf } from './failure-text.ts'
import { generateHostCase } from './generate-host.ts'
import { generateMixed } from './generate-mixed.ts'
import { generateCase } from './generate.ts'
import { interceptWrites } from './interrupt.ts'
import { openLocalSites } from './local-site.ts'
import { renamed } from './rename.ts'
import { checkCase, checkRenamed, isRejected } from './rule.ts'
import { shrink } from './shrink.ts'

interface Options {
  readonly checkout: string
  readonly directory: string
  readonly seeds: readonly number[]
  /** No case starts after this time. */
  readonly minutes: number
  readonly kind: keyof typeof generators
  /** Each case also runs with other names. */
  readonly renames: boolean
  readonly shrinks: boolean
  /** The number of failures that are printed in full. */
  readonly shownMax: number
  /** Repeats a case if its seed is appended. */
  readonly command: string
}

const generators = { mixed: generateMixed, basic: generateCase, host: generateHostCase }
/** A site retains its jobs, and its spool is small. */
const casesPerSite = 1_000
const casesPerRound = 200
const concurrency = 8
const seedsShownMax = 8

/** Returns whether every case has passed. */
export async function runSeeds(options: Options): Promise<boolean> {
  const { checkout, directory, seeds, kind } = options
  const scratch = kind === 'host' ? join(directory, 'scratch') : undefined
  const endMs = performance.now() + options.minutes * 60_000
  const outcomes: string[] = []
  const groups = new Map<string, number[]>()
  const tasks = { all: 0, repeated: 0, rejected: 0 }
  const runs = { linked: 0, copied: 0 }
  let [started, interrupted, shown] = [0, 0, 0]
  const hasTime = (): boolean => started === 0 || performance.now() < endMs
  await interceptWrites()
  await using shell = openShell()
  for (let at = 0; at < seeds.length && hasTime(); at += casesPerSite) {
    await using sites = await openLocalSites({ checkout, parent: directory, runs, scratch })
    const bench = { siteFor: sites.siteFor, shell, directory }
    const check = async (seed: number): Promise<void> => {
      if (!hasTime()) return
      started++
      const generated = generators[kind](seed)
      const { one, verdict } = options.renames
        ? await checkRenamed(bench, generated, renamed(generated, seed))
        : { one: generated, verdict: await checkCase(bench, generated) }
      outcomes.push(verdict.outcome)
      tasks.all += verdict.endings.length
      tasks.repeated += verdict.repeats
      tasks.rejected += verdict.endings.filter(isRejected).length
      if (verdict.wasInterrupted) interrupted++
      if (verdict.outcome !== 'failed') return
      const found = { seed, one, verdict }
      const failure =
        options.shrinks && verdict.violations[0]!.kind !== 'depends on names'
          ? await shrink(bench, found)
          : found
      const group = groupOf(failure)
      groups.set(group, [...(groups.get(group) ?? []), seed])
      if (shown++ < options.shownMax) print(failureText(failure, `${options.command} ${seed}`))
    }
    // The thresholds apply to the whole process, so the two kinds of cases take turns.
    const turns = Map.groupBy(
      seeds.slice(at, at + casesPerSite),
      (seed, index) => 2 * Math.floor(index / casesPerRound) + (seed % 2),
    )
    for (const [turn, selected] of turns) {
      sites.linkAll(turn % 2 === 1)
      // A full disk would disturb the other cases.
      const isAlone = (seed: number): boolean =>
        !!scratch && generateHostCase(seed).freeBytes !== undefined
      await inParallel(
        selected.filter((seed) => !isAlone(seed)),
        concurrency,
        check,
      )
      await inParallel(selected.filter(isAlone), 1, check)
    }
    const counts = [...Map.groupBy(outcomes.toSorted(), String)].map(
      ([name, all]) => `${all.length} ${name}`,
    )
    print(
      `${outcomes.length} cases: ${counts.join(', ')}; copy-back was interrupted in ${interrupted}; ` +
        `${tasks.all} tasks, ${tasks.repeated} repeated runs, ${tasks.rejected} rejected tasks; ` +
        `${runs.linked} runs kept their links, ${runs.copied} copied them`,
    )
  }
  for (const group of [...groups.keys()].toSorted()) {
    const failed = groups.get(group)!.toSorted((a, b) => a - b)
    print(
      `${String(failed.length).padStart(6)} ${group}: ${failed.slice(0, seedsShownMax).join(',')}`,
    )
  }
  return groups.size === 0
}

function print(text: string): void {
  process.stdout.write(`${text}\n`, 'latin1')
}
