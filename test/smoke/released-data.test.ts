// The current version opens the data of every release with the same jobs, ledgers and allocations,
// and has the documented commands, options and fields. It needs a directory of such data, with a
// program `check`. Without one, it checks the help of the latest release.

import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join, resolve } from 'node:path'
import { run } from '../e2e/command.ts'
import { program } from '../e2e/site.ts'
import { assert, suite } from '../harness.ts'
import { releaseProgram } from '../released/release.ts'

const t = suite('data of released gridnode versions')
const checkout = join(import.meta.dirname, '..', '..')
const releasedData =
  process.env['GRIDNODE_TEST_RELEASED_DATA'] ||
  [join(checkout, '../shared/released')].find((path) => existsSync(join(path, 'check')))

if (releasedData !== undefined) {
  t('data written by released versions opens with the same content', async (ctx) => {
    // `check` expects a checkout. This one has the compiled program, which needs no set-up.
    const cwd = ctx.tmp()
    mkdirSync(join(cwd, 'cli'))
    writeFileSync(join(cwd, 'cli/setup'), '')
    symlinkSync(program, join(cwd, 'cli/gridnode'))
    for (const name of ['docs', 'node_modules']) symlinkSync(join(checkout, name), join(cwd, name))
    const check = resolve(releasedData, 'check')
    const { code, out, err } = await run(check, [], { cwd, timeoutMs: 1_100_000 })
    assert.equal(code, 0, out + err)
    for (const name of readdirSync(releasedData).filter((one) => /^\d+$/.test(one)))
      assert.match(out, `version ${name}: data of`)
  })
} else {
  t('the current version has every command and option of the latest release', async (ctx) => {
    const release = releaseProgram(ctx)
    const names =
      (await run(release, ['help', '--all'])).out.match(/(?<=^ {2})[a-z][a-z-]*(?= {2})/gm) ?? []
    const before = await optionsOf(release, names, [])
    const now = await optionsOf(program, names, ['--all'])
    assert.ok(before.includes('submit --array'), before.join())
    const changelog = readFileSync(join(checkout, 'docs/CHANGELOG.md'), 'utf8')
    const isListed = (option: string): boolean =>
      changelog.includes(`${option.split(' ').at(-1)}\``)
    assert.equal(
      before.filter((option) => !now.includes(option) && !isListed(option)),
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
