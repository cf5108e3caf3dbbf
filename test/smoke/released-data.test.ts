// The current version opens the data of released versions with the same jobs, ledgers and
// allocations, and has all their commands and options. Without a directory of such data
// (`releasedData`), the options are compared with the help of each released version, and
// released/federation.test.ts tests the data.

import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { run } from '../e2e/command.ts'
import { program } from '../e2e/site.ts'
import { assert, suite } from '../harness.ts'
import { allReleased, checkout, predates, programOf, releasedData } from '../released/versions.ts'

const t = suite('compatibility with released gridnode versions')

if (releasedData !== undefined) {
  const check = resolve(releasedData, 'check')
  t('data written by released versions opens with the same content', async (ctx) => {
    // `check` expects a checkout. This one has the compiled program, which needs no set-up.
    const cwd = ctx.tmp()
    mkdirSync(join(cwd, 'cli'))
    writeFileSync(join(cwd, 'cli/setup'), '')
    symlinkSync(program, join(cwd, 'cli/gridnode'))
    for (const name of ['docs', 'node_modules']) symlinkSync(join(checkout, name), join(cwd, name))
    const { code, out, err } = await run(check, [], { cwd, timeoutMs: 1_100_000 })
    assert.equal(code, 0, out + err)
    for (const { name } of allReleased) assert.match(out, `version ${name}: data of`)
  })
}

for (const version of releasedData ? [] : allReleased) {
  t(`the current version has every command and option of version ${version.name}`, async (ctx) => {
    // Since version 3, plain `help` lists only the common commands.
    const listAll = predates(version, '3') ? ['help'] : ['help', '--all']
    const old = programOf(ctx, version)
    const names = (await run(old, listAll)).out.match(/(?<=^ {2})[a-z][a-z-]*(?= {2})/gm) ?? []
    const before = await optionsOf(old, names, [])
    const now = await optionsOf(program, names, ['--all'])
    for (const known of ['submit --array', 'status -a', 'ledger']) {
      assert.ok(before.includes(known), `${known} is not among ${before.join()}`)
    }
    assert.equal(
      before.filter((option) => !now.includes(option)),
      [],
    )
  })
}

/** For example `submit --array`, taken from the tables in the program's help. */
async function optionsOf(own: string, names: string[], flags: string[]): Promise<string[]> {
  const options: string[] = []
  for (const name of names) {
    const { code, out } = await run(own, ['help', name, ...flags])
    assert.equal([name, code], [name, 0])
    const rows = out.matchAll(/^ {2}(?:(-\w), | {4})(--[a-z-]+)/gm)
    options.push(
      name,
      ...[...rows].flatMap(([, short, long]) =>
        [short, long].flatMap((option) => (option === undefined ? [] : [`${name} ${option}`])),
      ),
    )
  }
  return options
}
