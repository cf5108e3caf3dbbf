// Tests that the simulator detects each injected bug, with its recorded run or, after a change to
// the core, with another seed. `node test/sim/mutants/main.ts NAME` searches for the shortest run.
// sim.test.ts shows that these runs pass without an injected bug.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite } from '../../harness.ts'
import { openBundler, type Bundler } from './bundle.ts'
import { isSound, readFinds } from './finds.ts'
import { hunt } from './hunt.ts'
import { edited, mutants } from './mutations.ts'

const t = suite('bugs injected into the simulator')
const finds = readFinds()
const neighbours = 40
let bundler: Bundler

t.before(async ({ after, tmp }) => {
  bundler = await openBundler(tmp())
  after(() => bundler.close())
})

t('each bug has a unique name and a recorded simulator run that detects it', () => {
  const names = mutants.map(({ name }) => name)
  assert.equal(new Set(names).size, names.length)
  assert.equal(
    names.filter((name) => !finds.has(name)),
    [],
  )
})

t("a bug's patch is rejected unless it matches the source exactly once", () => {
  const edit = { file: 'a.ts', find: 'here', replace: 'there' }
  assert.throws(() => edited('here and here', edit), /a\.ts has 2 times, not once: here/)
  assert.throws(() => edited('gone', edit), /a\.ts has 0 times, not once: here/)
})

t("every bug's patch applies to the current sources", () => {
  const root = join(import.meta.dirname, '../../..')
  for (const { edits } of mutants) {
    for (const edit of edits) edited(readFileSync(join(root, edit.file), 'utf8'), edit)
  }
})

for (const mutant of mutants) {
  t(`the simulator detects the injected bug ${mutant.name}`, async () => {
    const simulator = await bundler.bundle(mutant)
    const known = finds.get(mutant.name)!
    // A change to the core changes the run of each seed. A nearby seed then detects the bug.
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
