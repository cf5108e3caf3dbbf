// The simulator can fail: each planted bug is found by the run that is known to find it, or after a
// change of the core by another seed. `node test/sim/mutants/main.ts NAME` looks for the shortest.
// That these runs keep the laws with nothing planted is for sim.test.ts to show.
// takes 50 s

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, sampled, suite } from '../../harness.ts'
import { openBundler, type Bundler } from './bundle.ts'
import { isSound, readFinds } from './finds.ts'
import { hunt } from './hunt.ts'
import { edited, mutants } from './mutations.ts'

const t = suite('planted bugs')
const finds = readFinds()
const neighbours = 40
let bundler: Bundler

t.before(async ({ after, tmp }) => {
  bundler = await openBundler(tmp())
  after(() => bundler.close())
})

t('have a name each, and a run that finds them', () => {
  const names = mutants.map(({ name }) => name)
  assert.equal(new Set(names).size, names.length)
  assert.equal(
    names.filter((name) => !finds.has(name)),
    [],
  )
})

t('a change that does not fit the source is an error', () => {
  const edit = { file: 'a.ts', find: 'here', replace: 'there' }
  assert.throws(() => edited('here and here', edit), /a\.ts has 2 times, not once: here/)
  assert.throws(() => edited('gone', edit), /a\.ts has 0 times, not once: here/)
})

t('every planted change fits the sources', () => {
  const root = join(import.meta.dirname, '../../..')
  for (const { edits } of mutants) {
    for (const edit of edits) edited(readFileSync(join(root, edit.file), 'utf8'), edit)
  }
})

for (const mutant of sampled(mutants, 4)) {
  t(`${mutant.name} is found`, async () => {
    const simulator = await bundler.bundle(mutant)
    const known = finds.get(mutant.name)!
    // A change of the core gives each seed another run: then one of its neighbours finds the bug.
    let others = Array.from({ length: neighbours }, (_, at) => ({ ...known, seed: at + 1 }))
    if (await hunt(simulator, [known])) return
    // They share a worker, because a new one spends most of its time on compilation.
    while (others.length > 0) {
      const found = (await hunt(simulator, others, 'first'))?.find
      if (!found) break
      if (isSound(found)) {
        process.stdout.write(`\nupdate finds.json: "${mutant.name}": ${JSON.stringify(found)}\n`)
        return
      }
      others = others.filter(({ seed }) => seed > found.seed)
    }
    assert.fail(
      `nothing noticed that ${mutant.says}; look for a run: ` +
        `node test/sim/mutants/main.ts ${mutant.name} --seeds 200`,
    )
  })
}
