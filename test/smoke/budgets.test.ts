// Fails if a route starts more programs, sends more HTTP requests or calls fsync more often than its
// budget allows. Counts vary much less than times. To print them, run this file with
// GRIDNODE_TEST_COUNTS=1; `npm run bench -- cost` lists the programs and requests by name.

import { programsOf, sumOf } from '../bench/federation/cost-meter.ts'
import {
  commandLines,
  countedParts,
  openCostCampus,
  type Cost,
} from '../bench/federation/cost-routes.ts'
import { assert, sharedFixture, suite } from '../harness.ts'

const kinds = ['programs', 'requests', 'fsyncs'] as const
type Counts = Record<(typeof kinds)[number], number>

/** For each of `count` commands, jobs or tasks. A budget is about a quarter above the usual count. */
const budgets = {
  sbatch: { count: 20, programs: 3.8, requests: 5, fsyncs: 1.8 },
  squeue: { count: 20, programs: 3.8, requests: 1.5, fsyncs: 0.5 },
  sinfo: { count: 20, programs: 3.8, requests: 0.5, fsyncs: 0.5 },
  core: { count: 24, programs: 14, requests: 0.5, fsyncs: 6 },
  remote: { count: 12, programs: 43, requests: 6, fsyncs: 14.5 },
  array: { count: 32, programs: 78, requests: 14, fsyncs: 26.5 },
  separate: { count: 4, programs: 128, requests: 57, fsyncs: 70 },
  overflow: { count: 8, programs: 128, requests: 44, fsyncs: 73 },
}
type Name = keyof typeof budgets

/** Daemons and agents poll while jobs wait, so a slow machine gets this for each second. */
const polling: Counts = { programs: 2, requests: 1, fsyncs: 1 }
/** A timeout or an unlucky split into batches only adds to a count, so the lowest of these applies. */
const attemptsMax = 3

const costCampus = sharedFixture(async (ctx) => {
  const campus = await openCostCampus(ctx, { cores: 4, scheduling: 'tuned' })
  // The first command creates the user's key and starts the agent.
  await campus.repeat('gridnode', commandLines['sbatch and squeue -j'], 2)
  return campus
})

async function measure(name: Name): Promise<Cost> {
  const [campus, { count }] = [await costCampus(), budgets[name]]
  if (name === 'sbatch' || name === 'squeue' || name === 'sinfo') {
    return campus.repeat('gridnode', commandLines[name], count)
  }
  await campus.clear()
  return campus.send(name, count)
}

function countsOf({ tallies, requests, seconds, count }: Cost): Counts {
  // Scripts start `sleep` for as long as they wait.
  const sleeps = sumOf(tallies, ({ programs }) => programs.get('sleep') ?? 0, countedParts)
  const totals: Counts = {
    programs: sumOf(tallies, programsOf, countedParts) - sleeps,
    requests: requests.length,
    fsyncs: sumOf(tallies, ({ fsyncs }) => fsyncs, countedParts),
  }
  for (const kind of kinds)
    totals[kind] = Math.max(0, totals[kind] - polling[kind] * seconds) / count
  return totals
}

function textOf(counts: Counts): string {
  return kinds.map((kind) => `${kind}: ${counts[kind].toFixed(1)}`).join(', ')
}

const t = suite('budgets of programs, requests and fsyncs')

for (const name of Object.keys(budgets) as Name[]) {
  t(name, async () => {
    const attempts: Counts[] = []
    const exceeded = () =>
      kinds.filter((kind) => attempts.every((counts) => counts[kind] > budgets[name][kind]))
    while (attempts.length < attemptsMax && exceeded().length > 0) {
      const cost = await measure(name)
      attempts.push(countsOf(cost))
      if (process.env['GRIDNODE_TEST_COUNTS']) {
        console.log(`${name}: ${textOf(attempts.at(-1)!)} (${cost.seconds.toFixed(1)} s)`)
      }
      if (name !== 'core') continue
      // A meter that misses a part would pass every budget.
      const { command, home, host, tasks } = cost.tallies
      const seen = [programsOf(command), home.fsyncs, host.fsyncs, cost.requests.length]
      assert.ok(Math.min(...seen) > 0 && programsOf(tasks) >= cost.count, seen.join())
    }
    assert.equal(exceeded(), [], `over budget:\n${attempts.map(textOf).join('\n')}`)
  })
}
