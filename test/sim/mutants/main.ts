// Searches for the shortest run that detects each injected bug, and writes finds.json. Run it when
// a change to the core makes a recorded run miss its bug.
//
//   node test/sim/mutants/main.ts            all bugs; prints a Markdown table
//   node test/sim/mutants/main.ts NAME…      only these bugs
//   --seeds N                                seeds 1 to N of each kind of run (default: 4)
//   --kinds K,…                              only these kinds of runs

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { kindNames } from '../profile.ts'
import { openBundler } from './bundle.ts'
import { isSound, readFinds, writeFinds, type Find } from './finds.ts'
import { hunt, type Word } from './hunt.ts'
import { mutants } from './mutations.ts'

const { values, positionals } = parseArgs({
  options: { seeds: { type: 'string', default: '4' }, kinds: { type: 'string' } },
  allowPositionals: true,
})
const unknown = positionals.filter((name) => !mutants.some((one) => one.name === name))
if (unknown.length > 0) {
  throw new Error(
    `no mutant is called ${unknown.join(', ')}; there are: ` +
      mutants.map(({ name }) => name).join(', '),
  )
}
const wanted = mutants.filter(({ name }) => positionals.length === 0 || positionals.includes(name))
const kinds = values.kinds?.split(',') ?? kindNames
const drawn: readonly Find[] = Array.from(
  { length: Number(values.seeds) },
  (_, at) => at + 1,
).flatMap((seed) => kinds.map((kind) => ({ seed, kind })))

async function shortest(simulator: string, runs: readonly Find[]): Promise<Word | undefined> {
  const found = await hunt(simulator, runs)
  if (!found || isSound(found.find)) return found
  const { seed, kind } = found.find
  return shortest(
    simulator,
    runs.filter((one) => one.seed !== seed || one.kind !== kind),
  )
}

const folder = mkdtempSync(join(tmpdir(), 'gridnode-'))
const bundler = await openBundler(folder)
const finds = readFinds()
console.log('| planted bug | what it does | run | found by | lines |')
console.log('|---|---|---|---|---|')
let missed = 0
for (const mutant of wanted) {
  const { name, says } = mutant
  const known = finds.get(name)
  const runs = [...(known ? [known] : []), ...drawn]
  const found = await shortest(await bundler.bundle(mutant), runs)
  if (found) {
    finds.set(name, found.find)
    writeFinds(finds)
  } else missed++
  const { seed, kind = 'any' } = found?.find ?? {}
  const how = found ? `${kind}, ${seed} | ${found.law} | ${found.lines}` : 'none | nothing |'
  console.log(`| \`${name}\` | ${says} | ${how} |`)
}
await bundler.close()
rmSync(folder, { recursive: true })
console.log(`\n${wanted.length - missed} of ${wanted.length} found`)
process.exitCode = missed > 0 ? 1 : 0
