// Assigns each test file, by its directory, to the first command that runs it and to a CPU budget.

/** `npm test`, the gate and the full suite. Each includes those before it. */
export const tiers = ['quick', 'gate', 'full'] as const
export type Tier = (typeof tiers)[number]

export interface Area {
  /** Prefixes of paths below test/. */
  readonly prefixes: readonly string[]
  readonly tier: Tier
  readonly cpuSeconds: number
}

/** These run first, and in every part of a resumed run, because they read all pages. */
export const staticChecks = area('gate', 150, 'tidy docs/ runner/')
/** Also has the files of unlisted directories, so that the gate runs whatever is new. */
const units = area('gate', 550, 'node/ cli/')

/** In the order of their start: long processes first, so that short ones fill the end of a run. */
export const areas: readonly Area[] = [
  staticChecks,
  area('full', 600, 'campus/centers/'),
  area('full', 600, 'campus/overflow/'),
  area('full', 750, 'campus/'),
  area('full', 350, 'real/'),
  area('full', 100, 'released/'),
  area('full', 1_100, 'e2e/ wan/'),
  area('full', 200, 'browser/'),
  area('gate', 450, 'smoke/'),
  area('full', 550, 'differential/ reliability/ fuzz/ verifiers/ scale/'),
  area('gate', 300, 'sim/'),
  units,
  area('quick', 250, 'protocol/ attacks/ e2e/walk.'),
]

const longestFirst = areas
  .flatMap((one) => one.prefixes.map((prefix) => [`test/${prefix}`, one] as const))
  .toSorted(([a], [b]) => b.length - a.length)

export function areaOf(path: string): Area {
  return longestFirst.find(([prefix]) => path.startsWith(prefix))?.[1] ?? units
}

export function tierOf(path: string): Tier {
  return path.startsWith('test/outside/') ? 'full' : areaOf(path).tier
}

function area(tier: Tier, cpuSeconds: number, prefixes: string): Area {
  return { tier, cpuSeconds, prefixes: prefixes.split(' ') }
}
