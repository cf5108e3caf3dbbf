// The current version opens the data of released versions with the same jobs, ledgers and
// allocations, and has all their commands and options. GRIDNODE_TEST_RELEASED_DATA optionally names
// a directory with that data and a program `check` that compares it. Without the variable, the
// options are compared with the help of each released version, and federation.test.ts tests the data.

import { execFile } from 'node:child_process'
import { resolve } from 'node:path'
import { promisify } from 'node:util'
import { run } from '../e2e/command.ts'
import { program } from '../e2e/site.ts'
import { assert, suite } from '../harness.ts'
import { allReleased, checkout, predates, programOf } from './versions.ts'

const t = suite('compatibility with released gridnode versions')
const releasedData = process.env['GRIDNODE_TEST_RELEASED_DATA']

if (releasedData) {
  t(
    'data written by released versions opens with the same content',
    async ({ signal }) => {
      try {
        await promisify(execFile)(resolve(releasedData, 'check'), { cwd: checkout, signal })
      } catch (cause) {
        const { stdout: details } = cause as { stdout?: string }
        throw Object.assign(new Error('released data does not hold', { cause }), { details })
      }
    },
    { timeoutSeconds: 1_700 },
  )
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
