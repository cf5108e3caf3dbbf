// What released versions stored and offered: today's program opens their data with the same jobs,
// books and allocations, and has every command and option. The data, and the program that compares,
// lie in a folder `shared` beside the checkout, where no commit can change them. Without it the
// released program itself says what it offers, and leaves data in federation.test.ts.
// full suite only
// takes 90 s
// time limit: 1800 s

import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { run } from '../e2e/command.ts'
import { program } from '../e2e/site.ts'
import { assert, suite } from '../harness.ts'
import { checkout, predates, programOf, released } from './versions.ts'

const t = suite('released')
const check = join(checkout, '..', 'shared', 'released', 'check')
/** Skipped tests are failures in CI, which has nothing beside its checkout. */
const inCi = /^(1|true)$/i.test(process.env['CI'] ?? '')

if (existsSync(check) || !inCi) {
  t(
    'what released versions left opens, and holds',
    async ({ signal, skip }) => {
      if (!existsSync(check)) skip('there is no ../shared/released/check beside this checkout')
      try {
        await promisify(execFile)(check, { cwd: checkout, signal })
      } catch (cause) {
        const { stdout: details } = cause as { stdout?: string }
        throw Object.assign(new Error('released data does not hold', { cause }), { details })
      }
    },
    { timeoutSeconds: 1_700 },
  )
}

let current: Promise<string[]> | undefined
for (const version of existsSync(check) ? [] : released) {
  t(`has each command and option of version ${version.name}`, async (ctx) => {
    // Since version 3, plain `help` lists only the common commands.
    const listAll = predates(version, '3') ? ['help'] : ['help', '--all']
    const before = await optionsOf(programOf(ctx, version), listAll)
    const now = await (current ??= optionsOf(program, ['help', '--all']))
    for (const known of ['submit --array', 'status -a', 'ledger']) {
      assert.ok(before.includes(known), `${known} is not among ${before.join()}`)
    }
    assert.equal(
      before.filter((option) => !now.includes(option)),
      [],
    )
  })
}

/** Such as `submit --array`, from the tables in the program's help. */
async function optionsOf(own: string, listAll: string[]): Promise<string[]> {
  const commands = (await run(own, listAll)).out.matchAll(/^ {2}([a-z][a-z-]*) {2}/gm)
  const options: string[] = []
  for (const [, name = ''] of commands) {
    const { code, out } = await run(own, ['help', name])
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
