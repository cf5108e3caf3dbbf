// `npm run scenarios`: runs all scheduling scenarios, or the named ones. `queue`, `native`,
// `native-in-order`, `native-limit`, `saved-wait` and `saved-wait-overflow` are groups. It prints each
// result beside its goal or its peer, and asserts nothing. `forecast FILE…` replays exports of `sacct`.
//
//   --before COMMIT   also run the same scenarios against the sources of that commit
//   --size N          the size of each scenario, in its own unit
//   --cpu SECONDS     the limit of CPU time for each run
//   --seed N          run only this seed (default: 1, or 1 to 8 for the native scenarios)

import { parseArgs } from 'node:util'
import { benchContext } from '../../bench/context.ts'
import { printRows } from '../../bench/results.ts'
import { checkout, extractWithScenarios, measureIn } from './compare.ts'
import { forecastCommand } from './forecast/command.ts'
import { figureOf, valueText } from './measure.ts'
import { groups, scenarios } from './scenarios.ts'

if (process.argv[2] === 'forecast') process.exit(forecastCommand(process.argv.slice(3)))

const text = { type: 'string' } as const
const { values, positionals } = parseArgs({
  options: { before: text, size: text, cpu: text, seed: text },
  allowPositionals: true,
})
const names = (positionals.length > 0 ? positionals : ['center', ...groups.keys()]).flatMap(
  (name) => groups.get(name) ?? [name],
)
const unknown = names.filter((name) => !Object.hasOwn(scenarios, name))
if (unknown.length > 0) {
  const available = [...groups.keys(), ...Object.keys(scenarios)].join(', ')
  fail(`unknown scenario ${unknown.join(', ')}; available: ${available}, forecast FILE…`)
}
const overrides = {
  ...(values.size !== undefined && { size: positive('size', values.size) }),
  ...(values.cpu !== undefined && { cpuSecondsMax: positive('cpu', values.cpu) }),
  ...(values.seed !== undefined && { seed: positive('seed', values.seed) }),
}
const commits = values.before === undefined ? [] : [values.before]
const rows = [['scenario', ...commits, 'this checkout', 'baseline', 'baseline result', 'ratio']]
const ctx = benchContext()
try {
  const roots = commits.map((commit) => {
    const root = ctx.tmp()
    extractWithScenarios(commit, root)
    return root
  })
  for (const name of names) {
    const { size, unit } = { ...scenarios[name]!, ...overrides }
    console.error(`running ${name} with ${size} ${unit}`)
    const earlier = roots.map((root) => measureIn(root, name, overrides))
    for (const measure of measureIn(checkout, name, overrides)) {
      const before = earlier.map((all) => all.find((one) => one.name === measure.name))
      const { ours, peerName, peer, ratio } = figureOf(measure)
      const cells = before.map((one) => (one ? valueText(one) : 'not measured'))
      rows.push([measure.name, ...cells, ours, peerName, peer, ratio])
    }
  }
} finally {
  // A scenario that fails must not discard the results of those before it.
  printRows(rows)
  await ctx.end()
}

function positive(option: string, value: string): number {
  const number = Number(value)
  if (number > 0 && Number.isFinite(number)) return number
  return fail(`--${option}: expected a positive number, got ${JSON.stringify(value)}`)
}

function fail(message: string): never {
  console.error(message)
  process.exit(2)
}
